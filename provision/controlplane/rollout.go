package controlplane

import (
	"context"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/endpoint"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// Rollout restarts the masters one at a time, each with new files.
type Rollout struct {
	Files map[string][]host.File // by master; one without files is only checked
	// Explain describes a file for a plan.
	Explain func(host.File) phase.Change
	// Gate returns more checks for a restarted master. It may be nil.
	Gate func(inventory.Host) []phase.Check
	// Around wraps the phases of a master that restarts. It may be nil.
	Around func(inventory.Host, []phase.Phase) []phase.Phase
}

// turn is what a rollout found on a master.
type turn struct{ serves, interrupted bool }

// Stages reads the masters and returns their turns. A master that is down or was interrupted goes
// first, because no other may stop meanwhile. The etcd leader goes last.
func (r Rollout) Stages(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
	var mu sync.Mutex
	masters, turns := k.Cluster.ControlPlanes(), map[string]turn{}
	err := k.Each(ctx, masters, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		owed, err := RestartOwed(ctx, h)
		t := turn{serves: gate.APIReady(k.Session, ih).Run(ctx) == nil, interrupted: owed}
		mu.Lock()
		defer mu.Unlock()
		turns[ih.Name] = t
		return err
	})
	if err != nil {
		return nil, err
	}
	v := k.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
	rank := func(ih inventory.Host) int {
		switch t := turns[ih.Name]; {
		case !t.serves:
			return 0
		case t.interrupted:
			return 1
		case slices.ContainsFunc(v.Members, func(m quorum.Member) bool { return m.Leader && m.Host == ih.Name }):
			return 3
		}
		return 2
	}
	serving := slices.DeleteFunc(slices.Clone(masters), func(ih inventory.Host) bool { return !turns[ih.Name].serves })
	stages := []phase.Stage{phase.One(balancer.ReadmitMasters(k.Session, serving))}
	slices.SortStableFunc(masters, func(a, b inventory.Host) int { return rank(a) - rank(b) })
	for _, ih := range masters {
		due := len(r.Files[ih.Name]) > 0 || turns[ih.Name].interrupted
		phases := []phase.Phase{r.restart(k, ih, due, v), balancer.Readmit(k, ih)}
		if due && r.Around != nil {
			phases = r.Around(ih, phases)
		}
		stages = append(stages, phase.Stage{Phases: phases})
	}
	return stages, nil
}

func (r Rollout) restart(k *node.Kit, ih inventory.Host, due bool, v quorum.Verdict) phase.Phase {
	checks := []phase.Check{gate.Quorum(k.Session, "restart "+ih.Name), gate.ComponentsRunning(k.Session, ih)}
	if r.Gate != nil {
		checks = append(checks, r.Gate(ih)...)
	}
	if k.ExternalBalancer() && due {
		checks = append(checks, endpoint.ExternalBalancerWorks(k.Session))
	}
	return phase.Phase{
		Name: "restart", Host: ih.Name,
		Done:        func(context.Context) (bool, error) { return !due, nil },
		Do:          func(ctx context.Context) error { return restartWith(ctx, k, ih, r.Files[ih.Name]) },
		Undo:        func(ctx context.Context) error { return balancer.ReenableIfReady(ctx, k.Session, ih) },
		Gate:        checks,
		GateTimeout: timing.RestartTimeout,
		Explain: func(context.Context) (changes []phase.Change, _ error) {
			for _, f := range r.Files[ih.Name] {
				changes = append(changes, r.Explain(f))
			}
			d := quorum.Project(v, gate.MemberRestart(ih))
			return slices.Concat(changes, balancer.ExplainDrain(k.Session, ih), []phase.Change{{
				Kind: phase.ChangeRestart, Name: "the control plane components and the kubelet",
				Text: "pods keep running", Figures: gate.QuorumFigures(d.Before, d.After),
			}}), nil
		},
	}
}

// restartWith restarts a master with new files. One whose API server is down has no clients to move.
func restartWith(ctx context.Context, k *node.Kit, ih inventory.Host, files []host.File) error {
	h, err := k.Host(ih.Name)
	if err != nil {
		return err
	}
	how := restartNow
	if gate.APIReady(k.Session, ih).Run(ctx) == nil {
		how = restartGracefully
		needs, cancel := context.WithTimeout(ctx, phase.DefaultGateTimeout)
		defer cancel()
		if err := gate.OtherMastersHealthy(k.Session, ih).Run(needs); err != nil {
			return err
		}
	}
	if err := stageFiles(ctx, h, files, how); err != nil {
		return err
	}
	if how == restartGracefully {
		if err := TakeOut(ctx, k.Session, ih); err != nil {
			return err
		}
	}
	if _, err := gate.Allow(ctx, k.Session, gate.MemberRestart(ih), etcd.PreGateBudget); err != nil {
		return err
	}
	defer k.ForgetClients(ih.Name) // their certificates may be among the files
	return swapStaged(ctx, h, ih, files, how)
}
