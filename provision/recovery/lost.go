package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcddata"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/liveness"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/restore"
	"github.com/ha-install/ha-install/provision/session"
)

// unreachableHosts returns the unreachable masters and balancers, which we can neither stop nor
// reconfigure.
func (rc *recovery) unreachableHosts() []inventory.Host {
	return slices.DeleteFunc(slices.Clone(rc.fullInventory.Spec.Hosts), func(ih inventory.Host) bool {
		_, here := rc.Cluster.HostByName(ih.Name)
		return here || ih.Role == inventory.RoleWorker
	})
}

// rebuilds reports whether the way rebuilds etcd, which loses later writes to old members.
func (w Way) rebuilds() bool {
	return w == WaySurvivor || w == WayBackup || w == WayFinish
}

// excludesUnreachable reports whether this run rebuilds etcd without the unreachable hosts. It is
// false if the rebuilt cluster already has quorum: a returning host is then either a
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

// checkLost rejects --lost hosts that are unknown or still respond.
func (rc *recovery) checkLost(ctx context.Context) error {
	for _, name := range rc.Lost {
		ih, there := rc.fullInventory.HostByName(name)
		_, here := rc.Cluster.HostByName(name)
		switch {
		case !there || ih.Role == inventory.RoleWorker:
			return &failure.ConflictError{What: "the inventory has no master or balancer " + name + rc.fullInventory.SuggestHost(name), Why: "--lost names hosts that cannot be reached and stay off", Run: "leave it out of --lost; workers need not be listed"}
		case here && rc.way != WayFinish && rc.way.rebuilds(): // a resumed run stops a host that returned meanwhile
			return &failure.ConflictError{What: name + " is not lost: it can be reached", Why: "recovery includes or stops a reachable host, depending on its state", Run: "the same command without " + name + " in --lost"}
		}
	}
	if !rc.excludesUnreachable() {
		return nil
	}
	return liveness.RequireDead(ctx, rc.Session, rc.unreachableHosts())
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
		return &session.StalePlanError{Differ: []string{fmt.Sprintf("the way was %q, now it is %q: %s", *rc.Agreed, rc.way, rc.why)}}
	}
	return nil
}

// fenceOldCluster returns the stages that run before anything stops. They confirm that quorum is
// still lost and no lost host responds. They drop excluded masters from the balancers, in
// case those return, even while this run is interrupted. Then they stop the old members on
// excluded hosts.
func (rc *recovery) fenceOldCluster(r *restore.InPlace) []phase.Stage {
	stillLost := phase.Check{Name: "confirmation that quorum is lost and the lost hosts are offline", Run: func(ctx context.Context) error {
		if v := rc.Etcd.ProbeSettled(ctx, etcd.Options{ReadOnly: true, Inputs: true}); !r.Resumed && v.State.HasQuorum() {
			return phase.Final(refuseRebuild())
		}
		if err := liveness.RequireDead(ctx, rc.Session, rc.unreachableHosts()); err != nil {
			return phase.Final(err)
		}
		return nil
	}}
	out := &etcddata.Rebuild{Kit: rc.Kit, Seen: rc.seen, Note: r.Note}
	var fenced []inventory.Host
	for _, ih := range rc.Cluster.ControlPlanes() {
		if _, in := r.Cluster.HostByName(ih.Name); !in && !rc.seen[ih.Name].Bare() {
			fenced = append(fenced, ih)
		}
	}
	restored := backends{r.Kit, rc.fullInventory}
	balancers := restored.balancersToUpdate()
	return []phase.Stage{
		phase.One(phase.Phase{Name: "lost", Gate: []phase.Check{stillLost, balancer.Unshared(r.Session, balancers)}}),
		phase.InSequence(balancers, restored.dropLostBackends),
		phase.InParallel(fenced, func(ih inventory.Host) phase.Phase { return rc.fence(out, ih) }),
	}
}

// fence stops the control plane and the balancer of a master that is left out.
func (rc *recovery) fence(out *etcddata.Rebuild, ih inventory.Host) phase.Phase {
	p := out.Stop(ih)
	p.Name = "fence"
	if !rc.fullInventory.Balances(ih) {
		return p
	}
	stop, retire := p, balancer.Retire(rc.Session, ih)
	p.Done = func(ctx context.Context) (bool, error) {
		if done, err := stop.Done(ctx); !done || err != nil {
			return false, err
		}
		return retire.Done(ctx)
	}
	p.Do = func(ctx context.Context) error { // its balancer would send clients to all old masters
		if err := retire.Do(ctx); err != nil {
			return err
		}
		return stop.Do(ctx)
	}
	return p
}

// fenceExcluded stops the reachable masters that a resumed run excludes: a member must not return
// without its new data. It deletes their notes, which would block a replacement.
func (rc *recovery) fenceExcluded(*restore.InPlace) []phase.Stage {
	var here []inventory.Host
	for _, ih := range rc.Cluster.ControlPlanes() {
		if slices.Contains(rc.facts.excluded, ih.Name) && rc.seen[ih.Name].Note != nil {
			here = append(here, ih)
		}
	}
	if len(here) == 0 {
		return nil
	}
	out := &etcddata.Rebuild{Kit: rc.Kit, Seen: rc.seen, Note: *rc.note}
	stop := func(ih inventory.Host) phase.Phase {
		p := out.Stop(ih)
		p.Name = "fence"
		return p
	}
	dropNote := func(ih inventory.Host) phase.Phase {
		return rc.dropNote(ih, false, "it has no part in what goes on, and is to be replaced")
	}
	return []phase.Stage{
		phase.One(phase.Phase{Name: "others", Gate: []phase.Check{rc.quorumWithout(here)}}),
		phase.InParallel(here, stop),
		phase.InParallel(here, dropNote),
	}
}

// quorumWithout requires quorum without the given hosts. A member whose data was deleted keeps
// voting until its etcd exits.
func (rc *recovery) quorumWithout(without []inventory.Host) phase.Check {
	return phase.Check{Name: "the others to hold quorum", Run: func(ctx context.Context) error {
		v := rc.Etcd.Probe(ctx, etcd.Options{ReadOnly: true, NoSpace: true})
		healthy := v.Healthy
		for _, ih := range without {
			if m, _ := v.Find(0, layout.PeerURL(ih)); m.Role == quorum.Voter && m.Healthy {
				healthy--
			}
		}
		if !v.State.HasQuorum() || healthy < v.Quorum {
			return fmt.Errorf("%d voters are healthy without %s; quorum needs %d", healthy, strings.Join(inventory.HostNames(without), ", "), v.Quorum)
		}
		return nil
	}}
}

// refuseRebuild returns the refusal to rebuild a cluster that has quorum.
func refuseRebuild() error {
	return &failure.ConflictError{What: "did not rebuild the cluster: it has its quorum", Why: "a rebuild would lose current writes",
		Run: "ha-install status INVENTORY to find other problems; to replace a lost master: ha-install replace INVENTORY HOST; to go back to a backup: ha-install restore INVENTORY --from BACKUP"}
}
