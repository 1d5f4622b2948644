package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/provision/workflow/restore"
)

// fenceOldCluster returns the stages that run before anything stops. They confirm that quorum is
// still lost and no lost host responds. They drop excluded masters from the balancers, in
// case those return, even while this run is interrupted. Then they stop the old members on
// excluded hosts.
func (rc *recovery) fenceOldCluster(r *restore.InPlace) []phase.Stage {
	stillLost := phase.Check{Name: "confirmation that quorum is lost and the lost hosts are offline", Run: func(ctx context.Context) error {
		alive := make(chan error, 1) // it waits for the lost hosts' whole timeout
		go func() { alive <- liveness.RequireDead(ctx, rc.Session, rc.unreachableHosts()) }()
		v := rc.Etcd.ProbeSettled(ctx, etcd.Options{ReadOnly: true, Inputs: true})
		err := <-alive
		if !r.Resumed && v.State.HasQuorum() {
			err = refuseRebuild()
		}
		return phase.Final(err)
	}}
	out := &etcddata.Rebuild{Kit: rc.Kit, Seen: rc.seen, Note: r.Note}
	var fenced []inventory.Host
	for _, ih := range rc.Cluster.ControlPlanes() {
		if _, in := r.Cluster.HostByName(ih.Name); !in && !rc.seen[ih.Name].Bare() {
			fenced = append(fenced, ih)
		}
	}
	restored := backends{r.Kit, rc.fullInventory}
	balancers := balancer.NewcomersLast(restored.balancersToUpdate(), rc.balancerFacts)
	return spare.Apart(rc.sickBalancers,
		phase.One(phase.Phase{Name: "lost", Gate: []phase.Check{stillLost, balancer.Unshared(r.Session, balancers)}}),
		phase.InSequence(balancers, func(ih inventory.Host) phase.Phase { return rc.despiteSickBalancer(ih, restored.dropLostBackends(ih)) }),
		phase.InParallel(fenced, func(ih inventory.Host) phase.Phase { return rc.fence(out, ih) }),
	)
}

// fence stops the control plane and the balancer of a master that is left out.
func (rc *recovery) fence(out *etcddata.Rebuild, ih inventory.Host) phase.Phase {
	p := out.Stop(ih)
	p.Name = "fence"
	if c := rc.fullInventory; !c.Balances(ih) && (c.Former() == nil || !c.Former().Balances(ih)) {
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

// fenceExcluded stops the reachable masters that a resumed run excludes: a member must not
// return without its new data. It deletes their notes, which would block a replacement.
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
