package drill

import (
	"context"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	etcdPoll  = 50 * time.Millisecond
	leasePoll = 250 * time.Millisecond
	// leaderQueryTimeout limits one query, so that an unresponsive host does not block the others.
	leaderQueryTimeout = time.Second
)

// awaitNewLeader polls the remaining masters until one reports a leader other than the victim.
// It returns "" if ctx ends first.
func (d *drillRun) awaitNewLeader(ctx context.Context, what string, hit victims) string {
	named := make(chan string, len(d.Cluster.ControlPlanes()))
	asking, enough := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer enough()
	for _, ih := range hit.spared(d.Cluster.ControlPlanes()) {
		all.Go(func() {
			for asking.Err() == nil {
				if to := d.leaderSeenBy(asking, what, ih); to != "" && !hit.has(to) {
					named <- to
					return
				}
				pause := etcdPoll
				if what != Etcd {
					pause = leasePoll
				}
				_ = timing.Sleep(asking, pause)
			}
		})
	}
	select {
	case to := <-named:
		return to
	case <-ctx.Done():
		return ""
	}
}

// leaderSeenBy returns the leader according to one master, or "" if it does not answer.
func (d *drillRun) leaderSeenBy(ctx context.Context, what string, by inventory.Host) string {
	ctx, cancel := timing.WithTimeout(ctx, leaderQueryTimeout, timing.RequestTrips)
	defer cancel()
	if what == Etcd {
		st, err := d.Etcd.MemberStatus(ctx, by.Name)
		if err != nil {
			return ""
		}
		return d.names[st.Leader]
	}
	client, err := d.API(ctx, by)
	if err != nil {
		return ""
	}
	holder, err := client.LeaseHolder(ctx, what)
	if err != nil {
		return ""
	}
	holder, _ = d.MasterByHostname(ctx, holder)
	return holder
}
