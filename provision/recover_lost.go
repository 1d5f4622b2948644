package provision

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
)

// away are the masters and balancers that cannot be reached: what they run
// cannot be stopped, nor told of the new cluster.
func (rc *recovery) away() []inventory.Host {
	return slices.DeleteFunc(slices.Clone(rc.whole.Spec.Hosts), func(ih inventory.Host) bool {
		_, here := rc.Cluster.HostByName(ih.Name)
		return here || ih.Role == inventory.RoleWorker
	})
}

// remakes says that the way makes etcd anew, so that what old members still
// take is lost.
func (w RecoverWay) remakes() bool {
	return w == WaySurvivor || w == WayBackup || w == WayFinish
}

// leavesBehind says that etcd is made anew without those that are away. That is not
// so where it was, and has its quorum: one that comes back is a member of it, or
// finds nobody who takes it for one.
func (rc *recovery) leavesBehind() bool { return rc.way.remakes() && len(rc.facts.without) == 0 }

// unsaid are the hosts that cannot be reached and that nobody has said to be
// lost: not now, and not when a recovery was begun that is half done.
func (rc *recovery) unsaid() []string {
	if !rc.leavesBehind() {
		return nil
	}
	said := rc.Lost
	if rc.way == WayFinish {
		said = append(slices.Clone(said), rc.note.Lost...)
	}
	return slices.DeleteFunc(namesOf(rc.away()), func(name string) bool { return slices.Contains(said, name) })
}

// checkLost refuses a word about hosts that is not so: they answer.
func (rc *recovery) checkLost(ctx context.Context) error {
	for _, name := range rc.Lost {
		ih, there := rc.whole.HostByName(name)
		_, here := rc.Cluster.HostByName(name)
		switch {
		case !there || ih.Role == inventory.RoleWorker:
			return &ConflictError{What: "the inventory has no master or balancer " + name + rc.whole.SuggestHost(name), Why: "--lost names hosts that cannot be reached and stay off", Run: "leave it out of --lost; workers need no word"}
		case here && rc.way != WayFinish && rc.way.remakes(): // one that came back while it was half done is stopped
			return &ConflictError{What: name + " is not lost: it can be reached", Why: "it takes part, or is stopped, by what is found on it", Run: "the same command without " + name + " in --lost"}
		}
	}
	if !rc.leavesBehind() {
		return nil
	}
	return rc.unseen(ctx, rc.away())
}

// unseen refuses when anybody sees one of the hosts that cannot be reached: it lives,
// and cannot be stopped.
func (s *Site) unseen(ctx context.Context, away []inventory.Host) error {
	var all []error
	for _, ih := range away {
		if seen := (&search{apply: &apply{Site: s}}).knock(ctx, ih); len(seen) > 0 {
			all = append(all, &AliveError{Host: ih.Name, Seen: seen})
		}
	}
	return phase.Join(all...)
}

// agreed wants the operator's word for every host that is away, and that what
// was agreed to is what would be done.
func (rc *recovery) agreed() error {
	if names := rc.unsaid(); len(names) > 0 {
		return &ConflictError{
			What: strings.Join(names, ", ") + " cannot be reached, and may still run",
			Why:  "what cannot be reached cannot be stopped: old masters that see each other go on taking writes, which would be lost, and a balancer would send clients there",
			Run:  "power on what is only off: with its data nothing is lost. What is lost for good: make sure that it is off and stays off, then the same command with --lost " + strings.Join(namesOf(rc.away()), ","),
		}
	}
	if rc.Agreed != nil && *rc.Agreed != rc.way {
		return &MovedError{Differ: []string{fmt.Sprintf("the way was %q, it is %q: %s", *rc.Agreed, rc.way, rc.why)}}
	}
	return nil
}

// before is what has to be so when nothing has stopped yet: nobody sees what is
// away, the old cluster has no quorum after all. Then no balancer sends anybody
// to masters that are left out, should they come back, also while this run is
// broken off; and old members on hosts that do not take part are stopped.
func (rc *recovery) before(r *restore) []phase.Stage {
	gate := phase.Check{Name: "quorum to be lost, and what is lost to be seen by nobody", Run: func(ctx context.Context) error {
		if v := rc.members.Judge(ctx, etcd.Options{ReadOnly: true, Inputs: true}); !r.resumed && v.State.HasQuorum() {
			return phase.Final(hasQuorum())
		}
		if err := rc.unseen(ctx, rc.away()); err != nil {
			return phase.Final(err)
		}
		return nil
	}}
	out := &restore{apply: &apply{Site: rc.Site}, seen: rc.seen, note: r.note}
	var fenced []inventory.Host
	for _, ih := range rc.Cluster.ControlPlanes() {
		if _, in := r.Cluster.HostByName(ih.Name); !in && !rc.seen[ih.Name].bare() {
			fenced = append(fenced, ih)
		}
	}
	return []phase.Stage{phase.One(phase.Phase{Name: "lost", Gate: []phase.Check{gate, r.ownBalancers(r.leavesOut())}}), phase.InTurn(r.leavesOut(), r.leaveOut), phase.AtOnce(fenced, func(ih inventory.Host) phase.Phase {
		p := out.stop(ih)
		p.Name = "fence"
		if !rc.whole.Balances(ih) {
			return p
		}
		stop, retire := p, (&removal{apply: out.apply, RemoveOptions: RemoveOptions{Host: ih.Name}, kept: out.apply}).retireBalancer()
		p.Done = func(ctx context.Context) (bool, error) {
			if done, err := stop.Done(ctx); !done || err != nil {
				return false, err
			}
			return retire.Done(ctx)
		}
		p.Do = func(ctx context.Context) error { // it would send clients to all it knew
			if err := retire.Do(ctx); err != nil {
				return err
			}
			return stop.Do(ctx)
		}
		return p
	})}
}

// parted stops those that are left out of what goes on and can be reached: without its
// new data a master's member must not come back. Its note would hold up its replacement.
func (rc *recovery) parted(*restore) []phase.Stage {
	var here []inventory.Host
	for _, ih := range rc.Cluster.ControlPlanes() {
		if slices.Contains(rc.facts.without, ih.Name) && rc.seen[ih.Name].note != nil {
			here = append(here, ih)
		}
	}
	if len(here) == 0 {
		return nil
	}
	out := &restore{apply: &apply{Site: rc.Site}, seen: rc.seen, note: *rc.note}
	return []phase.Stage{phase.One(phase.Phase{Name: "others", Gate: []phase.Check{rc.hold(here)}}), phase.AtOnce(here, func(ih inventory.Host) phase.Phase {
		p := out.stop(ih)
		p.Name = "fence"
		return p
	}), phase.AtOnce(here, func(ih inventory.Host) phase.Phase {
		return rc.dropNote(ih, false, "it has no part in what goes on, and is to be replaced")
	})}
}

// hold wants quorum to be there without the votes of some: one whose data were deleted
// votes on until its etcd ends.
func (rc *recovery) hold(without []inventory.Host) phase.Check {
	return phase.Check{Name: "the others to hold quorum", Run: func(ctx context.Context) error {
		v := rc.members.Look(ctx, etcd.Options{ReadOnly: true, NoSpace: true})
		healthy := v.Healthy
		for _, ih := range without {
			if m, _ := v.Find(0, peerURL(ih)); m.Role == etcd.Voter && m.Healthy {
				healthy--
			}
		}
		if !v.State.HasQuorum() || healthy < v.Quorum {
			return fmt.Errorf("%d voters are healthy without %s, %d are a quorum", healthy, strings.Join(namesOf(without), ", "), v.Quorum)
		}
		return nil
	}}
}

// bare says that a host has nothing of a master.
func (m masterSeen) bare() bool {
	return !m.marker.Established && !m.data && len(m.manifest) == 0 && len(m.runs) == 0
}

// hasQuorum refuses to make anew what is well.
func hasQuorum() error {
	return &ConflictError{What: "the cluster has its quorum: it is not made anew", Why: "what is written to it now would be lost",
		Run: "ha-install status INVENTORY, which shows what is wrong else; a master that is lost while the others vote: ha-install replace INVENTORY HOST; back to a backup by intent: ha-install restore INVENTORY --from BACKUP"}
}
