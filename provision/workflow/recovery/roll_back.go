package recovery

import (
	"cmp"
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/etcddata"
)

// abandonIfQuorate rolls back an interrupted run that rebuilt nothing, once quorum is back.
// It also rolls back its leftovers on returning masters.
func (rc *recovery) abandonIfQuorate() []phase.Stage {
	if !rc.facts.quorum {
		return nil
	}
	stages := rc.rollBack(rc.note != nil && !rc.note.Done && !rc.facts.interrupted)
	if len(stages) == 0 {
		return nil
	}
	return append(stages, rc.awaitQuorum("after the rollback")...)
}

// rollBack rolls back the masters of an abandoned restore and, with all, of an interrupted
// one. It marks all notes abandoned before it starts anything: once clients can write, no
// later run may resume that restore.
func (rc *recovery) rollBack(all bool) []phase.Stage {
	var noted, back []inventory.Host
	for _, ih := range rc.Cluster.ControlPlanes() {
		m, n := rc.seen[ih.Name], rc.abandonedNote(ih.Name, all)
		if n == nil {
			continue
		}
		if !n.Abandoned {
			noted = append(noted, ih)
		}
		stopped := !m.Kubelet || slices.ContainsFunc(kube.Components, func(c string) bool { return !m.Manifest[c] })
		if n.CreatedDataOn(m) || stopped && n.HasOldData(m) {
			back = append(back, ih)
		}
	}
	if len(noted)+len(back) == 0 {
		return nil
	}
	readmit := phase.Stage{}
	if all && rc.note.Verb == "recover" { // a restore excludes no master from the balancers
		readmit = phase.InSequence(backends{rc.Kit, rc.fullInventory}.balancers(), rc.readmitBackends)
		if rc.Cluster.BalancesLocally() {
			readmit = balancer.Update(rc.Kit, nil)
		}
	}
	abandon := func(ih inventory.Host) phase.Phase {
		return rc.dropNote(ih, true, "what was begun is given up: it has started nothing new")
	}
	restart := func(ih inventory.Host) phase.Phase {
		rebuild := &etcddata.Rebuild{Kit: rc.Kit}
		return rebuild.RollBackMaster(ih, *rc.abandonedNote(ih.Name, all), rc.seen[ih.Name])
	}
	return []phase.Stage{
		readmit,
		phase.InParallel(noted, abandon),
		phase.InParallel(back, restart),
	}
}

// readmitBackends makes a balancer send clients to all reachable masters again.
func (rc *recovery) readmitBackends(ih inventory.Host) phase.Phase {
	p := backends{rc.Kit, rc.fullInventory}.dropLostBackends(ih)
	p.Name = "let-in"
	p.Explain = phase.Explains(phase.Change{
		Kind: phase.ChangeReload, Name: "haproxy",
		Text: "sends clients to all masters that are here again",
	})
	return p
}

// dropNote withdraws a master from the restore in its note. forAll marks the restore
// abandoned for every master, including those that return later with the same note.
func (rc *recovery) dropNote(ih inventory.Host, forAll bool, why string) phase.Phase {
	return phase.Phase{
		Name: "give-up", Host: ih.Name,
		Do: func(ctx context.Context) error {
			h := rc.On(ih.Name)
			n := *cmp.Or(rc.seen[ih.Name].Abandoned, rc.seen[ih.Name].Note)
			unpacked := kubehost.EtcdDir + "/restore-" + n.Token // a copy of the snapshot
			if err := system.RunAll(ctx, h, []string{"rm", "-rf", layout.RestoreDir, unpacked, unpacked + ".part"}); err != nil {
				return err
			}
			if !forAll {
				return state.RestoreRecord.Remove(ctx, h)
			}
			n.Abandoned = true
			return state.RestoreRecord.Write(ctx, h, n)
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: state.RestoreRecord.Path, Text: why}),
	}
}
