package controlplane

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/spare"
)

// Rollout gives each master a Turn that restarts it with new files.
type Rollout struct {
	Files map[string][]host.File // by master; one without files is only checked
	// Explain describes a file for a plan.
	Explain func(host.File) phase.Change
	// Gate returns more checks for a restarted master. It may be nil.
	Gate func(inventory.Host) []phase.Check
	// Around wraps the phases of a master that restarts. It may be nil.
	Around func(inventory.Host, []phase.Phase) []phase.Phase
}

// Stages reads the masters and returns their turns, in the order that Order gives.
func (r Rollout) Stages(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
	masters := k.Cluster.ControlPlanes()
	found, err := session.Gather(ctx, k.Session, masters, func(ctx context.Context, ih inventory.Host, h host.Host) (Standing, error) {
		owed, err := RestartOwed(ctx, h)
		return Standing{Down: gate.APIReady(k.Session, ih).Run(ctx) != nil, Interrupted: owed}, err
	})
	if err != nil {
		return nil, err
	}
	restarting := slices.DeleteFunc(slices.Clone(masters), func(ih inventory.Host) bool { return len(r.Files[ih.Name]) == 0 })
	if err := spare.RequirePrograms(ctx, k.Session, restarting); err != nil {
		return nil, err
	}
	v := k.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
	standing := func(ih inventory.Host) Standing {
		s := found[ih.Name]
		s.Leads = Leads(v, ih)
		return s
	}
	serving := slices.DeleteFunc(slices.Clone(masters), func(ih inventory.Host) bool { return found[ih.Name].Down })
	stages := []phase.Stage{phase.One(balancer.ReadmitMasters(k.Session, serving))}
	for _, ih := range Order(masters, standing) {
		due := len(r.Files[ih.Name]) > 0 || found[ih.Name].Interrupted
		phases := r.turn(k, ih, due, v).Phases(k)
		if due && r.Around != nil {
			phases = r.Around(ih, phases)
		}
		stages = append(stages, phase.Stage{Phases: phases})
	}
	return stages, nil
}

func (r Rollout) turn(k *node.Kit, ih inventory.Host, due bool, v quorum.Verdict) Turn {
	t := swapTurn(k.Session, ih, r.Files[ih.Name])
	t.Done = func(context.Context) (bool, error) { return !due, nil }
	if r.Gate != nil {
		t.Proofs = r.Gate(ih)
	}
	t.Explain = func(context.Context) (changes []phase.Change, _ error) {
		for _, f := range r.Files[ih.Name] {
			changes = append(changes, r.Explain(f))
		}
		d := quorum.Project(v, gate.MemberRestart(ih))
		return slices.Concat(changes, balancer.ExplainDrain(k.Session, ih), []phase.Change{{
			Kind: phase.ChangeRestart, Name: "the control plane components and the kubelet",
			Text: "pods keep running", Figures: gate.QuorumFigures(d.Before, d.After),
		}}), nil
	}
	return t
}

// swapTurn restarts a master with new files.
func swapTurn(s *session.Session, ih inventory.Host, files []host.File) Turn {
	h := s.On(ih.Name)
	return Turn{
		Name: "restart", Host: ih, Exceptions: Exceptions{Rescue: true},
		Prepare: func(ctx context.Context) error {
			return stageFiles(ctx, h, files, restartGracefully)
		},
		Change: func(ctx context.Context, graceful bool) error {
			how := restartNow
			if graceful {
				how = restartGracefully
			}
			defer s.ForgetClients(ih.Name) // their certificates may be among the files
			return swapStaged(ctx, h, ih, files, how)
		},
	}
}
