package etcd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// catchUpBudget is how long a follower may need to apply what the leader had.
const catchUpBudget = 500 * time.Millisecond

// Options tune an observation.
type Options struct {
	ReadOnly bool // skip the write probe
	Hash     bool // compare HashKV too
	Disk     bool // read the members' fsync latency too, and the quota of an etcd before 3.6
	Inputs   bool // attach the raw View to each row of the verdict
	// NoSpace ignores NOSPACE alarms and skips the write probe, for the steps that precede disarming.
	NoSpace bool
	// HashUpTo leaves the hash out if a database is larger, in bytes; 0: never. See LiveHashLimit.
	HashUpTo int64

	retry bool // the hash does not count as progress
}

// Probe observes and assesses the cluster once, and stores the sample.
func (m *Members) Probe(ctx context.Context, o Options) quorum.Verdict {
	v, _ := m.probe(ctx, o)
	return v
}

func (m *Members) probe(ctx context.Context, o Options) (_ quorum.Verdict, hashed bool) {
	o.ReadOnly = o.ReadOnly || o.NoSpace
	obs := m.Observe(ctx, o)
	raised := len(obs.Alarms)
	if o.NoSpace {
		obs.Alarms = slices.DeleteFunc(obs.Alarms, func(a quorum.Alarm) bool { return a.Kind == quorum.KindNoSpace })
	}
	v := quorum.Assess(obs)
	if n := raised - len(obs.Alarms); n > 0 {
		v.Warnings = append(v.Warnings, fmt.Sprintf("no write is accepted: %d NOSPACE alarms are raised, which this check ignores", n))
	}
	if ctx.Err() == nil {
		m.remember(v.Sample())
	}
	return v, obs.Hashed
}

// ProbeSettled probes the cluster. If it may be changing and ctx allows, it probes again after an
// election timeout. Use it for reports; changes need Gate.
func (m *Members) ProbeSettled(ctx context.Context, o Options) quorum.Verdict {
	began := time.Now()
	v := m.Probe(ctx, o)
	if !v.MayBeChanging() {
		return v
	}
	// A truncated probe would be worse than the one we have.
	again := quorum.ElectionTimeout + time.Since(began)
	if deadline, bounded := ctx.Deadline(); bounded && time.Until(deadline) < again {
		return v
	}
	if timing.Sleep(ctx, quorum.ElectionTimeout) != nil {
		return v
	}
	return m.Probe(ctx, o)
}

// Observe queries all members in parallel and always returns what it saw. Apart from
// HashKV it takes about six seconds at most, even if members hang.
func (m *Members) Observe(ctx context.Context, o Options) quorum.Observation {
	whole := ctx
	ctx, cancel := timing.WithTimeout(ctx, observeBudget, timing.SurveyTrips)
	defer cancel()
	o.ReadOnly = o.ReadOnly || m.readOnly
	obs := quorum.Observation{ReadOnly: o.ReadOnly, Inputs: o.Inputs, Views: make([]quorum.View, len(m.targets))}
	for _, t := range m.targets {
		obs.Hosts = append(obs.Hosts, quorum.Host{Name: t.Name, PeerURL: t.PeerURL})
	}
	conns := make([]*conn, len(m.targets))
	led := make(chan *conn, len(m.targets)) // members with a leader, as they come
	var once, each sync.WaitGroup
	once.Go(func() { m.askOnce(ctx, led, &obs) })
	roll := newRollCall(len(m.targets))
	for i, t := range m.targets {
		each.Go(func() { obs.Views[i], conns[i] = m.view(ctx, t, led, roll, o) })
	}
	each.Wait()
	close(led)
	ghosts := m.ghosts(obs.Views)
	views, theirs := make([]quorum.View, len(ghosts)), make([]*conn, len(ghosts))
	parallel.Range(ghosts, func(i int, g quorum.Listed) { views[i], theirs[i] = m.ghostView(ctx, g) })
	obs.Views, conns = append(obs.Views, views...), append(conns, theirs...)
	once.Wait()
	catchUp(ctx, obs.Views, conns)
	obs.At = m.now() // when leader and term were read, however long the hash takes
	obs.Hashed = m.mayHash(obs.Views, o)
	if obs.Hashed {
		m.hashAll(whole, obs.Views, conns, o)
	}
	m.mu.Lock()
	obs.History = slices.Clone(m.history)
	m.sizes = databaseSizes(obs.Views)
	m.mu.Unlock()
	return obs
}

// view probes one target over its own connection, or else through other hosts.
func (m *Members) view(ctx context.Context, t Target, led chan<- *conn, roll *rollCall, o Options) (quorum.View, *conn) {
	v := quorum.View{Host: t.Name, PeerURL: t.PeerURL}
	c, first := m.find(ctx, t, &v)
	roll.note(t.PeerURL, c != nil)
	m.inOrder(v.Attempts)
	if c != nil {
		v.First = first
		if first.Leader != 0 && !first.Learner {
			led <- c
		}
		var disk sync.WaitGroup
		var figures metrics
		if o.Disk && v.Via == "" {
			disk.Go(func() { figures, _ = readMetrics(ctx, t) }) // an error only costs a warning
		}
		m.details(ctx, c, &v, roll)
		disk.Wait()
		v.FsyncP99 = figures.fsyncP99()
		figures.addQuota(v.Last)
	}
	v.DownSince = m.downSince(t.PeerURL, v.Last != nil)
	return v, c
}

// inOrder sorts attempts in inventory order.
func (m *Members) inOrder(attempts []quorum.Attempt) {
	order := func(a quorum.Attempt) int {
		return slices.IndexFunc(m.targets, func(t Target) bool { return t.Name == a.Via })
	}
	slices.SortStableFunc(attempts, func(a, b quorum.Attempt) int { return cmp.Compare(order(a), order(b)) })
}

// details runs the remaining queries on a member in parallel, then fetches its status
// again. By then it must have applied what the leader had at the start. roll may be nil.
func (m *Members) details(ctx context.Context, c *conn, v *quorum.View, roll *rollCall) {
	var wg sync.WaitGroup
	// Hung requests must leave time for the final status.
	asked, cancel := ctx, context.CancelFunc(func() {})
	if deadline, bounded := ctx.Deadline(); bounded {
		asked, cancel = context.WithDeadline(ctx, deadline.Add(-timing.Allow(ctx, lastStatus, timing.CallTrips)))
	}
	defer cancel()
	wg.Go(func() { v.Serializable = c.read(asked, clientv3.WithSerializable()) })
	if !v.First.Learner { // a learner serves nothing else
		wg.Go(func() {
			v.Linearizable = repeated(asked, func(ctx context.Context) quorum.Read { return c.read(clientv3.WithRequireLeader(ctx)) })
		})
		agreeing, giveUp := context.WithCancel(asked)
		defer giveUp()
		wg.Go(func() {
			l, err := c.list(asked, true)
			v.Local, v.LocalErr = l, text(err)
			if v.First.Leader == 0 && roll != nil && roll.rulesOutElection(agreeing, l) {
				giveUp()
			}
		})
		wg.Go(func() {
			defer giveUp()
			r := repeated(agreeing, func(ctx context.Context) listing {
				l, err := c.list(ctx, false)
				return listing{l, err}
			})
			v.Agreed, v.AgreedErr = r.list, text(r.err)
		})
	}
	wg.Wait()
	s, err := c.status(ctx)
	if err != nil {
		out, why := c.outcome(err)
		v.Attempts = append(v.Attempts, quorum.Attempt{Via: viaOf(v), Outcome: out, Err: why})
		return
	}
	v.Last = s
}

// lastStatus is the time that a probe reserves for its final status.
const lastStatus = 400 * time.Millisecond

type listing struct {
	list []quorum.Listed
	err  error
}

// repeated resends a request every election timeout and returns the first result. etcd
// silently drops requests that were forwarded to a leader that died.
func repeated[T any](ctx context.Context, ask func(context.Context) T) T {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan T, int(CallTimeout/quorum.ElectionTimeout)+1)
	again := time.NewTicker(quorum.ElectionTimeout)
	defer again.Stop()
	for asked := 0; ; asked++ {
		if asked < cap(answers) {
			go func() { answers <- ask(ctx) }()
		}
		select {
		case a := <-answers:
			return a
		case <-again.C:
		}
	}
}

// catchUp gives members a moment to reach the leader's first applied index. They were
// queried at the same time, and may have been a few entries behind. If the leader does not
// answer, its followers give a lower bound.
func catchUp(ctx context.Context, views []quorum.View, conns []*conn) {
	var ahead *quorum.Status
	for _, v := range views {
		if f := v.First; f != nil && f.Leader != 0 && (ahead == nil || betterEvidence(f, ahead)) {
			ahead = f
		}
	}
	if ahead == nil {
		return
	}
	ctx, cancel := timing.WithTimeout(ctx, catchUpBudget, timing.CallTrips)
	defer cancel()
	var wg sync.WaitGroup
	for i := range views {
		v, c := &views[i], conns[i]
		if c == nil || v.Last == nil || v.Last.ClusterID != ahead.ClusterID {
			continue
		}
		wg.Go(func() {
			for v.Last.AppliedIndex < ahead.AppliedIndex && timing.Sleep(ctx, 20*time.Millisecond) == nil {
				if s, err := c.status(ctx); err == nil {
					v.Last = s
				}
			}
		})
	}
	wg.Wait()
}

// betterEvidence reports whether s is better evidence than o of the leader's applied index.
func betterEvidence(s, o *quorum.Status) bool {
	leads := func(s *quorum.Status) int {
		if s.Leader == s.MemberID {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(s.Term, o.Term), cmp.Compare(leads(s), leads(o)), cmp.Compare(s.AppliedIndex, o.AppliedIndex)) > 0
}

func viaOf(v *quorum.View) string {
	if v.Via != "" {
		return v.Via
	}
	return v.Host
}

// read gets one key of ours that need not exist.
func (c *conn) read(ctx context.Context, opts ...clientv3.OpOption) quorum.Read {
	ctx, cancel := timing.WithTimeout(ctx, CallTimeout, timing.CallTrips)
	defer cancel()
	began := time.Now()
	_, err := c.Get(ctx, probePrefix, opts...)
	return quorum.Read{Done: true, Latency: units.Seconds(timing.LinkOf(ctx).Discount(time.Since(began), 1)), Err: text(err), Late: err != nil && isTimeout(err)}
}

// ghosts returns the listed members that match no target.
func (m *Members) ghosts(views []quorum.View) []quorum.Listed {
	var out []quorum.Listed
	for _, v := range views {
		for _, l := range append(slices.Clone(v.Agreed), v.Local...) {
			known := slices.ContainsFunc(m.targets, func(t Target) bool { return quorum.HasURL(l.PeerURLs, t.PeerURL) }) ||
				slices.ContainsFunc(out, func(o quorum.Listed) bool { return o.ID == l.ID })
			if !known && len(l.PeerURLs) > 0 {
				out = append(out, l)
			}
		}
	}
	return out
}

// ghostView looks for a member without a host through the hosts that we have.
func (m *Members) ghostView(ctx context.Context, g quorum.Listed) (quorum.View, *conn) {
	v := quorum.View{PeerURL: g.PeerURLs[0]}
	ghost := Target{PeerURL: g.PeerURLs[0]}
	if len(g.ClientURLs) > 0 {
		ghost.RemoteURL = g.ClientURLs[0]
	}
	c, first := m.find(ctx, ghost, &v)
	m.inOrder(v.Attempts)
	if c != nil {
		v.First = first
		m.details(ctx, c, &v, nil)
	}
	v.DownSince = m.downSince(v.PeerURL, v.Last != nil)
	return v, c
}
