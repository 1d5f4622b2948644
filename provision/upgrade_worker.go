package provision

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

// cordoner marks the upgrade's own cordons, so that it lifts no others.
const cordoner = "upgrade"

// drain evicts a Node's pods before its kubelet changes minor version, or CPU or memory
// manager policy. The kubelet supports neither with running pods. Disruption budgets are
// respected.
func (u *upgrade) drain(ih inventory.Host) phase.Phase {
	p := drainNode(u.Site, ih.Name, cordoner, kube.DrainOptions{Timeout: u.DrainTimeout, Force: u.DeleteUnmanaged})
	p.Done = func(context.Context) (bool, error) { return !u.emptied(ih), nil }
	p.Needs = []phase.Check{u.imagesThere(ih)}
	return p
}

// uncordon lets a Node take pods again, when it is ready.
func (u *upgrade) uncordon(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "uncordon", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			client, err := u.anyAPI(ctx)
			if err != nil {
				return false, err
			}
			by, _, err := client.Cordoned(ctx, ih.Name)
			return by != cordoner, err
		},
		Needs: []phase.Check{u.nodeReady(ih)},
		Do: func(ctx context.Context) error {
			client, err := u.anyAPI(ctx)
			if err != nil {
				return err
			}
			_, err = client.Uncordon(ctx, ih.Name, cordoner)
			return err
		},
		Gate:        []phase.Check{u.nodeReady(ih), u.kubeletIs(ih, u.Cluster.Spec.Kubernetes.Version)},
		GateTimeout: restartGate,
		After:       []string{"drain"},
		Explain:     func(context.Context) ([]phase.Change, error) { return u.explainUncordon(ih), nil },
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			return phase.ToChange, u.explainUncordon(ih), nil
		},
	}
}

func (u *upgrade) explainUncordon(ih inventory.Host) []phase.Change {
	return []phase.Change{{Kind: changeObject, Name: "Node " + ih.Name, Text: "takes pods again, when it is ready"}}
}

// kubeletIs checks that a Node reports kubelet version to.
func (u *upgrade) kubeletIs(ih inventory.Host, to string) phase.Check {
	return phase.Check{Name: "the kubelet of " + ih.Name + " to report " + to, Run: func(ctx context.Context) error {
		client, err := u.anyAPI(ctx)
		if err != nil {
			return err
		}
		return client.KubeletIs(ctx, ih.Name, to)
	}}
}

// workerScript upgrades a worker under the same marker file as a master. kubeadm updates
// the configuration; the script deletes kubeadm's redundant backup, replaces the
// binaries and restarts the kubelet. If kubeadm fails, everything is rolled back: a
// marker on an unchanged worker must not block replacing a dead master. Arguments: the
// staging directory, "restart" to restart the container runtime, preflight errors to
// ignore, and the mode for unpin.
const workerScript = `set -eu
` + unpinFunction + `kubeadm=kubeadm
for f in "$1"/usr/local/bin/kubeadm "$1"/usr/bin/kubeadm; do
	if [ -x "$f" ]; then kubeadm=$f; fi
done
` + stagedFunctions + `trap 'forget "$1"' EXIT
beside "$1"
` + roomFunction + `room /var/lib/kubelet
[ ! -e ` + owedUpgrade + ` ] || begun=yes
cp -p -- ` + kube.KubeletConfig + ` ` + kube.KubeletConfig + `.ha-install
` + noteScript + `"$kubeadm" upgrade node --ignore-preflight-errors "$3" || {
	mv -f -- ` + kube.KubeletConfig + `.ha-install ` + kube.KubeletConfig + `
	[ -n "${begun-}" ] || rm -f -- ` + owedUpgrade + `
	exit 1
}
rm -f -- ` + kube.KubeletConfig + `.ha-install
rm -rf -- /etc/kubernetes/tmp/kubeadm-kubelet-config*
rmdir --ignore-fail-on-non-empty -- /etc/kubernetes/tmp || true
trap 'systemctl start kubelet.service' EXIT
systemctl stop kubelet.service
unpin ` + kube.KubeletConfig + ` "$4"
settle "$1"
systemctl daemon-reload
if [ "$2" = restart ]; then systemctl restart containerd.service; fi
systemctl start kubelet.service
rm -f -- ` + owedUpgrade + `
`

const stepWorker = "worker-upgrade"

// worker upgrades a worker's kubelet. For a new minor version, the Node is already drained.
func (u *upgrade) worker(ih inventory.Host) phase.Phase {
	to := u.Cluster.Spec.Kubernetes.Version
	explain := func(ctx context.Context) ([]phase.Change, error) {
		others, err := u.exchanged(ctx, ih)
		if err != nil {
			return nil, err
		}
		explained, err := u.explainConfigure(ctx, ih)
		for _, item := range others {
			explained = append(explained, phase.Change{Kind: changeBinary, Name: item.Dest, Text: item.Version})
		}
		if err == nil && u.nodes[ih.Name].arrived(to) {
			var owed []phase.Change
			owed, err = u.settingsOwed(ctx, ih)
			explained = append(explained, owed...)
		}
		return append(explained, phase.Change{Kind: changeRestart, Name: "kubelet", Text: fromTo(u.nodes[ih.Name].kubelet, to)}), err
	}
	return phase.Phase{
		Name: "upgrade", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			due, err := u.due(ctx, ih)
			return !due, err
		},
		Needs: []phase.Check{u.imagesThere(ih), u.endpointFrom(ih)},
		Do: func(ctx context.Context) error {
			h, err := u.host(ih.Name)
			if err != nil {
				return err
			}
			runtime, err := u.reconfigureRuntime(ctx, ih)
			if err != nil {
				return err
			}
			return kube.RunStep(ctx, h, stepWorker, sayIn(ctx), "sh", "-c", workerScript, "sh", u.stageDir(), runtime,
				strings.Join(u.Cluster.Spec.Preflight.IgnoreErrors, ","), u.unpins(ih))
		},
		Gate:        []phase.Check{u.kubeletHealthy(ih), u.kubeletIs(ih, to), u.nodeReady(ih)},
		GateTimeout: restartGate,
		After:       []string{"stage", "kubeadm-config"},
		Explain:     explain,
		Foresee: func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
			if due, err := u.due(ctx, ih); !due || err != nil {
				return phase.AlreadyDone, nil, err
			}
			changes, err := explain(ctx)
			return phase.ToChange, changes, err
		},
	}
}

// drainNode cordons a Node in the name of owner and evicts its pods. The caller sets Done.
func drainNode(s *Site, name, owner string, o kube.DrainOptions) phase.Phase {
	return phase.Phase{
		Name: "drain", Host: name,
		Do: func(ctx context.Context) error {
			client, err := s.anyAPI(ctx)
			if err != nil {
				return err
			}
			if err := client.Cordon(ctx, name, owner); err != nil {
				return err
			}
			o.Say = sayIn(ctx)
			return client.Drain(ctx, name, o)
		},
		// Uncordon after a failed drain: the node's software is unchanged.
		Undo: func(ctx context.Context) error {
			client, err := s.anyAPI(ctx)
			if err != nil {
				return err
			}
			_, err = client.Uncordon(ctx, name, owner)
			return err
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeObject, Name: "Node " + name, Text: "takes no new pods; its pods are asked to leave, as their disruption budgets allow; what they keep in emptyDir volumes goes with them"}}, nil
		},
	}
}
