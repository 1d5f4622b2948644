package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/run/session"
)

// excludesUnreachable reports whether this run rebuilds etcd without the unreachable hosts.
// It is false if the rebuilt cluster already has quorum: a returning host is then either a
// member or rejected.
func (rc *recovery) excludesUnreachable() bool {
	return rc.way.rebuilds() && len(rc.facts.excluded) == 0
}

// unconfirmedLost returns the unreachable hosts that neither this run nor the interrupted one
// declared lost.
func (rc *recovery) unconfirmedLost() []string {
	if !rc.excludesUnreachable() {
		return nil
	}
	said := rc.Lost
	if rc.way == WayFinish {
		said = append(slices.Clone(said), rc.note.Lost...)
	}
	return slices.DeleteFunc(inventory.HostNames(rc.unreachableHosts()), func(name string) bool { return slices.Contains(said, name) })
}

// probeLost returns the check that no unreachable host responds. With --lost, its probes begin at once and run
// beside the other questions, because a dead host takes their whole timeout while the API is down. stop ends them.
func (rc *recovery) probeLost(ctx context.Context) (requireDead func() error, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	away := rc.unreachableHosts()
	probe := sync.OnceValue(func() error { return liveness.RequireDead(ctx, rc.Session, away) })
	var early sync.WaitGroup
	if len(rc.Lost) > 0 {
		early.Go(func() { _ = probe() }) // requireDead gets the same result
	}
	requireDead = func() error {
		early.Wait() // a fake clock would stand still while this waited inside the Once
		return probe()
	}
	return requireDead, func() {
		cancel()
		early.Wait()
	}
}

// checkLost rejects --lost hosts that are unknown or still respond.
func (rc *recovery) checkLost(requireDead func() error) error {
	for _, name := range rc.Lost {
		ih, there := rc.fullInventory.HostByName(name)
		_, here := rc.Cluster.HostByName(name)
		switch {
		case !there || ih.Role == inventory.RoleWorker:
			return &failure.ConflictError{
				What: "the inventory has no master or balancer " + name + rc.fullInventory.SuggestHost(name),
				Why:  "--lost names hosts that cannot be reached and stay off",
				Run:  "leave it out of --lost; workers need not be listed",
			}
		case here && rc.way != WayFinish && rc.way.rebuilds(): // a resumed run stops a host that returned meanwhile
			return &failure.ConflictError{
				What: name + " is not lost: it can be reached",
				Why:  "recovery includes or stops a reachable host, depending on its state",
				Run:  "the same command without " + name + " in --lost",
			}
		}
	}
	if !rc.excludesUnreachable() {
		return nil
	}
	if err := requireDead(); err != nil {
		return err
	}
	rc.TakeForSilent(rc.unreachableHosts()) // fenceOldCluster probes their ports again before anything stops
	return nil
}

// checkApproved requires --lost to name every unreachable host, and the way to be the approved
// one.
func (rc *recovery) checkApproved() error {
	if names := rc.unconfirmedLost(); len(names) > 0 {
		return &failure.ConflictError{
			What: strings.Join(names, ", ") + " cannot be reached, and may still run",
			Why:  "recovery cannot stop an unreachable host. Old masters that reach each other keep accepting writes, which would be lost. An old balancer would send clients to them",
			Run:  "power on hosts that are only off: then no data is lost. Make sure that permanently lost hosts stay off, then run the same command with --lost " + strings.Join(inventory.HostNames(rc.unreachableHosts()), ","),
		}
	}
	if rc.Agreed != nil && *rc.Agreed != rc.way {
		stale := &session.StalePlanError{Differ: []string{fmt.Sprintf("the way was %q, now it is %q: %s", *rc.Agreed, rc.way, rc.why)}}
		if rc.way == WayBackup && len(rc.offline) > 0 { // no plan reads a silent member's data, so a new one would be the same
			return fmt.Errorf("%w\n     to take the backup: the same command with --way backup", stale)
		}
		return stale
	}
	return nil
}
