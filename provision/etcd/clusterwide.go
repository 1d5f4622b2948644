package etcd

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// probePrefix is where our own keys live; the lease removes them if we cannot.
const probePrefix = "/ha-install/probe/"

const probeTTL = 15 // seconds

// onceHedge is how long to wait before resending a request through quorum. etcd silently
// drops requests that were forwarded to a leader that died.
const onceHedge = 1500 * time.Millisecond

// onceResult holds the results of the cluster-wide requests.
type onceResult struct {
	alarms   []quorum.Alarm
	alarmErr error
	write    *quorum.Write
}

func (r onceResult) ok() bool {
	return r.alarmErr == nil && (r.write == nil || r.write.Err == "" || len(r.alarms) > 0)
}

// askOnce lists alarms and runs the write probe on the first member that has a leader. If
// that fails or is slow, it tries the next.
func (m *Members) askOnce(ctx context.Context, led <-chan *conn, obs *quorum.Observation) {
	obs.AlarmErr = "no member has a leader"
	c, ok := <-led
	if !ok {
		return
	}
	results := make(chan onceResult, len(m.targets)+2)
	running, hedged := 0, c
	start := func(c *conn) {
		running++
		go func() { results <- c.once(ctx, obs.ReadOnly) }()
	}
	start(c)
	slow := time.NewTimer(timing.LinkOf(ctx).Allow(onceHedge, timing.CallTrips))
	defer slow.Stop()
	for running > 0 {
		select {
		case r := <-results:
			running--
			obs.Alarms, obs.AlarmErr, obs.Write = r.alarms, text(r.alarmErr), r.write
			if r.ok() {
				return
			}
			if c, ok := <-led; ok {
				start(c)
			}
		case <-slow.C:
			select {
			case c, ok := <-led:
				if ok {
					hedged = c
				}
			default:
			}
			start(hedged)
		}
	}
}

func (c *conn) once(ctx context.Context, readOnly bool) onceResult {
	var r onceResult
	var wg sync.WaitGroup
	wg.Go(func() { r.alarms, r.alarmErr = c.alarms(ctx) })
	if !readOnly {
		wg.Go(func() { r.write = c.write(ctx) })
	}
	wg.Wait()
	return r
}

// alarms lists alarms by member ID. Status cannot do that: it shows every alarm on every member.
func (c *conn) alarms(ctx context.Context) ([]quorum.Alarm, error) {
	ctx, cancel := timing.WithTimeout(clientv3.WithRequireLeader(ctx), CallTimeout, timing.RequestTrips)
	defer cancel()
	r, err := c.maint.AlarmList(ctx)
	if err != nil {
		return nil, err
	}
	var out []quorum.Alarm
	for _, a := range r.Alarms {
		if a.Alarm != pb.AlarmType_NONE {
			out = append(out, quorum.Alarm{Member: quorum.MemberID(a.MemberID), Kind: a.Alarm.String()})
		}
	}
	return out, nil
}

// write puts a leased key and revokes it. Only a write proves that etcd accepts writes:
// /readyz stays 200 under a NOSPACE alarm.
func (c *conn) write(ctx context.Context) *quorum.Write {
	ctx, cancel := timing.WithTimeout(clientv3.WithRequireLeader(ctx), CallTimeout, timing.RequestTrips)
	defer cancel()
	began := time.Now()
	lease, err := c.Grant(ctx, probeTTL)
	if err != nil {
		return &quorum.Write{Err: reason(err)}
	}
	_, err = c.Put(ctx, probePrefix+rand.Text(), began.UTC().Format(time.RFC3339Nano), clientv3.WithLease(lease.ID))
	w := &quorum.Write{Latency: units.Seconds(timing.LinkOf(ctx).Discount(time.Since(began), 2)), Err: text(err)}
	// The lease would expire anyway. But revoking also needs quorum, and is the latest
	// evidence of it before we act.
	if _, err := c.Revoke(ctx, lease.ID); err != nil && w.Err == "" {
		w.Err = reason(err)
	}
	return w
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return reason(err)
}
