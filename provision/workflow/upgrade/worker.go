package upgrade

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/templates/timing"
)

var upgradeWorkerScript = shell.Script(scripts, "upgrade/worker.sh", shell.Values{
	"UNPIN":               unpinFunction,
	"STAGED":              stagedFunctions,
	"ROOM":                controlplane.FreeSpaceFunction,
	"UPGRADE_MARKER_FILE": layout.UpgradeMarkerFile,
	"KUBELET_CONFIG":      kubehost.KubeletConfig,
	"MARK":                markUpgradeScript,
})

const stepWorker = "worker-upgrade"

// upgradeWorker upgrades a worker's kubelet. For a new minor version, the Node is already drained.
func (u *clusterUpgrade) upgradeWorker(ih inventory.Host) phase.Phase {
	to := u.Cluster.Spec.Kubernetes.Version
	explain := func(ctx context.Context) ([]phase.Change, error) {
		outdated, err := u.binariesToReplace(ctx, ih)
		if err != nil {
			return nil, err
		}
		explained, err := u.explainConfigure(ctx, ih)
		for _, item := range outdated {
			explained = append(explained, phase.Change{Kind: phase.ChangeBinary, Name: item.Dest, Text: item.Version})
		}
		if err == nil && u.nodes[ih.Name].atVersion(to) {
			var pending []phase.Change
			pending, err = u.pendingSettings(ctx, ih)
			explained = append(explained, pending...)
		} else {
			explained = append(explained, u.nodes[ih.Name].ownChanges()...)
		}
		return append(explained, phase.Change{
			Kind: phase.ChangeRestart,
			Name: "kubelet",
			Text: versionChange(u.nodes[ih.Name].kubelet, to),
		}), err
	}
	return gate.Watched(u.Session, ih, phase.Phase{
		Name: "upgrade", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			due, err := u.needsUpgrade(ctx, ih)
			return !due, err
		},
		Needs: []phase.Check{u.imagesPresent(ih), gate.EndpointReachableFrom(u.Session, ih)},
		Do: func(ctx context.Context) error {
			runtime, err := u.reconfigureRuntime(ctx, ih)
			if err != nil {
				return err
			}
			return u.revertible(ih).OnWorker(ctx, u.Session, ih, func() error { return u.runWorkerScript(ctx, ih, runtime) })
		},
		Gate:        []phase.Check{gate.KubeletHealthy(u.Session, ih), u.kubeletAtVersion(ih, to), gate.NodeReady(u.Session, ih)},
		GateTimeout: timing.RestartTimeout,
		After:       []string{"stage", "kubeadm-config"},
		Explain:     explain,
		Foresee: func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
			if due, err := u.needsUpgrade(ctx, ih); !due || err != nil {
				return phase.AlreadyDone, nil, err
			}
			changes, err := explain(ctx)
			return phase.ToChange, changes, err
		},
	})
}

// runWorkerScript restarts a worker's kubelet with the inventory's flags.
func (u *clusterUpgrade) runWorkerScript(ctx context.Context, ih inventory.Host, runtime string) error {
	h := u.On(ih.Name)
	if u.skipsMinor(ih) {
		if err := kubeletflags.DropObsolete(ctx, h); err != nil {
			return err
		}
	}
	run := func() error {
		return kubehost.RunStep(ctx, h, stepWorker, phase.Sayer(ctx), "sh", "-c", upgradeWorkerScript, "sh", u.stageDir(), runtime,
			strings.Join(u.Cluster.Spec.Preflight.IgnoreErrors, ","), u.unpinMode(ih))
	}
	if len(u.nodes[ih.Name].ownFields) == 0 {
		return run()
	}
	return kubeletflags.Change(ctx, h, u.Cluster, ih, run)
}
