package etcddata

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

var startEtcdScript = shell.Script(scripts, "etcddata/start_etcd.sh", shell.Values{
	"STOP_PROCESS":      controlplane.StopProcessFunctions,
	"KUBELET_HOLD_FILE": gatekeeper.HoldFile("kubelet"),
	"KUBELET_CONFIG":    kubehost.KubeletConfig,
})

var placeManifestsScript = shell.Script(scripts, "etcddata/place_manifests.sh", nil)

// StartEtcd starts a master's new member once all masters have the new data and no old
// etcd runs. They may have been stopped long ago, so it checks them all again first. The
// check waits, because a member starting in parallel needs a moment to open its data.
func (r *Rebuild) StartEtcd(ih inventory.Host) phase.Phase {
	p := phase.Phase{
		Name: "start-etcd", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			m := r.Seen[ih.Name]
			if !r.onNewData(ih) || !m.Manifest["etcd"] || !m.Kubelet {
				return false, nil
			}
			more, err := r.quotaRaised(ctx, ih)
			return !more, err
		},
		Do: func(ctx context.Context) error {
			r.awaitTurn(ctx, ih)
			// The data already lists the peers. Naming them here would let an emptied member rejoin
			// under its old ID. On bare hosts, kubeadm init rewrites the same manifest.
			config := kubeadm.Init{EtcdExisting: !r.Note.NewHosts}
			return controlplane.RunKubeadmStep(ctx, r.Kit, ih, "restore-etcd", startEtcdScript, config, layout.EtcdArgument(ih))
		},
		Gate:        []phase.Check{gate.EtcdServes(r.Session, ih)},
		GateTimeout: timing.RestartTimeout,
		Explain:     phase.Explains(phase.Change{Kind: phase.ChangeStart, Name: "etcd", Text: "a member of a new cluster: " + r.Note.Cluster}),
	}
	for _, other := range r.Cluster.ControlPlanes() {
		fence := r.NewDataInPlace(other)
		p.Needs = append(p.Needs, phase.Check{Name: fence.Name, Run: func(ctx context.Context) error { return phase.Wait(ctx, fence) }})
	}
	return p
}

// turnLimit bounds the wait for one earlier member, which saves 7 s.
const turnLimit = 5 * time.Second

// awaitTurn waits a while for the previous master's etcd to run. A starting member asks each peer
// for its hash before it answers any, so members that start together wait 7 s for each other. A
// closed port costs nothing.
func (r *Rebuild) awaitTurn(ctx context.Context, ih inventory.Host) {
	masters := r.Cluster.ControlPlanes()
	turn := slices.IndexFunc(masters, func(m inventory.Host) bool { return m.Name == ih.Name })
	if turn < 1 {
		return
	}
	ctx, cancel := timing.WithTimeout(ctx, time.Duration(turn)*turnLimit, timing.ReadTrips)
	defer cancel()
	previous := masters[turn-1]
	_ = phase.Wait(ctx, r.FactsCheck(previous, "etcd on "+previous.Name+" to start first", func(f state.RestoreFacts) error {
		if !f.Runs["etcd"] {
			return errors.New("it is not running")
		}
		return nil
	})) // that master's own phase reports its failure
}

// StartAPI starts a master's API server once etcd has quorum.
func (r *Rebuild) StartAPI(ih inventory.Host) phase.Phase {
	return r.startComponents("start-api", ih, gate.APIReady(r.Session, ih), "apiserver")
}

// ClearLeaderLeases clears the leader leases that came with the backup. Their holders are not
// running, and each lease would delay the next stage by 15 s.
func (r *Rebuild) ClearLeaderLeases() phase.Phase {
	return phase.Phase{
		Name: "no-leaders",
		Done: func(context.Context) (bool, error) {
			return slices.ContainsFunc(r.Cluster.ControlPlanes(), func(ih inventory.Host) bool {
				m := r.Seen[ih.Name].Manifest
				return r.onNewData(ih) && (m["kube-controller-manager"] || m["kube-scheduler"])
			}), nil
		},
		Do: r.WithAPI(func(ctx context.Context, client *kube.Client) error {
			return client.DeleteLeaderLeases(ctx)
		}),
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeClean, Name: "leases",
			Text: "of the controller-manager and the scheduler that led when the backup was made",
		}),
	}
}

// StartControllers starts the controller-manager and the scheduler.
func (r *Rebuild) StartControllers(ih inventory.Host) phase.Phase {
	return r.startComponents("start-controllers", ih, gate.ComponentsRunning(r.Session, ih), "controller-manager", "scheduler")
}

func (r *Rebuild) startComponents(name string, ih inventory.Host, running phase.Check, components ...string) phase.Phase {
	return gate.Watched(r.Session, ih, phase.Phase{
		Name: name, Host: ih.Name,
		Done: func(context.Context) (bool, error) {
			m := r.Seen[ih.Name]
			done := r.onNewData(ih) && m.Kubelet
			for _, c := range components {
				done = done && m.Manifest["kube-"+c]
			}
			return done, nil
		},
		Do: func(ctx context.Context) error {
			args := append([]string{layout.ParkedManifestDir}, components...)
			return controlplane.RunKubeadmStep(ctx, r.Kit, ih, "restore-place", placeManifestsScript, kubeadm.Init{EtcdExisting: true}, args...)
		},
		Gate:        []phase.Check{running},
		GateTimeout: timing.RestartTimeout,
		Explain: func(context.Context) ([]phase.Change, error) {
			var changes []phase.Change
			for _, c := range components {
				changes = append(changes, phase.Change{Kind: phase.ChangeStart, Name: "kube-" + c})
			}
			return changes, nil
		},
	})
}

// RestartKubelet restarts a worker's kubelet to drop its cache of the discarded history.
// The kubelet registers its Node again if the backup lacks it.
func (r *Rebuild) RestartKubelet(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "restart-kubelet", Host: ih.Name,
		Do:   system.Running(r.On(ih.Name), "systemctl", "restart", "kubelet.service"),
		Gate: []phase.Check{gate.KubeletHealthy(r.Session, ih)},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRestart, Name: "kubelet",
			Text: "what it knows is of a history that is gone; pods go on",
		}),
	}
}
