package provision

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// Masters are upgraded as they are joined, with the new kubeadm's init phases. `kubeadm
// upgrade` replaces manifests one by one under a running kubelet, which takes over 40 s
// to act on each. It also restarts etcd under a running API server, and on an error
// rolls back to what it assumes is the old etcd. We write the same manifests while the
// kubelet is stopped, so it starts all four new pods at once.

// upgradeScript replaces everything that a master runs. It checks free space first:
// kubeadm overwrites certificates and manifests in place, and a full disk leaves them
// empty. Nothing stops until the new certificates and binaries are ready. The API server
// certificate is reissued, because a renewal keeps the old names. From then on a marker
// file shows that the upgrade is in progress. A killed script can leave a disk that
// looks untouched or finished, with a kubelet that nothing restarts.
//
//	$1 kubeadm's configuration   $2 the staging directory
//	$3 the node's name           $4 $5 arguments that identify this host's etcd and API server
//	$6 "restart" to restart the container runtime   $7 the mode for unpin
const upgradeScript = `set -eu
kubeadm=kubeadm
for f in "$2"/usr/local/bin/kubeadm "$2"/usr/bin/kubeadm; do
	if [ -x "$f" ]; then kubeadm=$f; fi
done
` + keepFunction + unpinFunction + stagedFunctions + `named=/run/ha-install-names
rm -rf -- "$named"
mkdir -m 0700 -- "$named"
trap 'forget "$2"; rm -rf -- "$named"' EXIT
beside "$2"
` + roomFunction + `room /etc/kubernetes
room /var/lib/kubelet
"$kubeadm" certs renew all --config "$1"
cp -- ` + kube.PKIDir + `/ca.crt ` + kube.PKIDir + `/ca.key "$named"
sed "s|^certificatesDir: .*|certificatesDir: $named|" "$1" >"$named/config.yaml"
"$kubeadm" init phase certs apiserver --config "$named/config.yaml"
` + noteScript + `for f in apiserver.crt apiserver.key; do
	cp -- "$named/$f" ` + kube.PKIDir + `/$f.ha-install
	sync -- ` + kube.PKIDir + `/$f.ha-install
done
for f in apiserver.crt apiserver.key; do mv -f -- ` + kube.PKIDir + `/$f.ha-install ` + kube.PKIDir + `/$f; done
rm -rf -- "$named"
node=$3 etcd=$4 api=$5 grace=150
` + endColumn + `settle "$2"
systemctl daemon-reload
if [ "$6" = restart ]; then systemctl restart containerd.service; fi
unpin "$1" "$7"
kubeadm init phase etcd local --config "$1"
kubeadm init phase control-plane all --config "$1"
kubeadm init phase kubelet-start --config "$1"
keep "$1" ` + settingsFile + `
rm -f -- ` + owedUpgrade + `
`

// stagedFunctions defines shell functions that take the staging directory. beside links
// each file next to its destination, settle renames it into place, and forget removes
// leftovers. Across file systems, beside copies and syncs file by file. Otherwise the
// renames would flush everything at once and stall other writers such as etcd: 8 s for
// 240 MB at 30 MB/s.
const stagedFunctions = `waiting() {
	[ ! -d "$1" ] || (cd "$1" && find . -type f) | while read -r f; do
		[ "$1/$f" -ef "/$f" ] || printf '%s\n' "$f"
	done
}
beside() {
	waiting "$1" | while read -r f; do
		ln -f -- "$1/$f" "/$f.ha-install" 2>/dev/null && continue
		cp -p -- "$1/$f" "/$f.ha-install"
		sync -- "/$f.ha-install"
	done
}
settle() { waiting "$1" | while read -r f; do mv -f -- "/$f.ha-install" "/$f"; done; }
forget() { waiting "$1" | while read -r f; do rm -f -- "/$f.ha-install"; done; }
`

// roomFunction defines the shell function room DIRECTORY, which fails if less than
// preflight.ExchangeMB is free.
const roomFunction = `room() {
	free=$(df -Pk -- "$1" | awk 'NR == 2 { print $4 }')
	if [ "$free" -lt 32768 ]; then
		echo "no room: $free kB are free in $1, 32768 are needed; nothing was exchanged" >&2
		exit 1
	fi
}
`

// owedUpgrade exists while a node's components are being replaced.
const owedUpgrade = stateDir + "/owed/upgrade"

// noteScript creates that file.
const noteScript = `mkdir -p -m 0700 -- "$(dirname ` + owedUpgrade + `)"
: > ` + owedUpgrade + `
sync -- ` + owedUpgrade + `
`

// stepUpgrade names the step; the host keeps its output under this name.
const stepUpgrade = "column-upgrade"

// master replaces the certificates, manifests and binaries of a master's control plane
// and kubelet. The other masters keep quorum and serve clients meanwhile.
func (u *upgrade) master(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "upgrade", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			if due, err := u.due(ctx, ih); due || err != nil {
				return false, err
			}
			return u.comesUp(ctx, ih), nil
		},
		Needs: []phase.Check{u.imagesThere(ih), u.othersCarry(ih)},
		Do: func(ctx context.Context) error {
			if err := u.leave(ctx, ih); err != nil {
				return err
			}
			if _, err := u.allowed(ctx, restartOf(ih), etcd.PreGateBudget); err != nil {
				return err
			}
			return u.exchange(ctx, ih)
		},
		Undo:        func(ctx context.Context) error { return u.comeBack(ctx, ih) },
		Gate:        u.whole(ih),
		GateTimeout: restartGate,
		After:       []string{"stage"},
		Explain:     func(ctx context.Context) ([]phase.Change, error) { return u.explainMaster(ctx, ih) },
		Foresee: func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
			if due, err := u.due(ctx, ih); !due || err != nil {
				return phase.AlreadyDone, nil, err
			}
			changes, err := u.explainMaster(ctx, ih)
			return phase.ToChange, changes, err
		},
	}
}

// whole returns the checks that a master must pass before the next one starts. They
// include an external balancer, which may take longer than ours to re-enable it.
func (u *upgrade) whole(ih inventory.Host) []phase.Check {
	to := u.Cluster.Spec.Kubernetes.Version
	gate := []phase.Check{u.etcdRunsHardened(ih), u.quorum("upgrade " + ih.Name), u.columnRuns(ih), u.runs(ih, to), u.led(renewsWithin),
		u.kubeletIs(ih, to), u.nodeReady(ih)}
	if u.external() {
		gate = append(gate, u.balancerFit())
	}
	return gate
}

// due reports whether a node needs the upgrade. The first answer is cached, so it stays
// true after this run upgrades the node.
func (u *upgrade) due(ctx context.Context, ih inventory.Host) (bool, error) {
	u.mu.Lock()
	due, known := u.dues[ih.Name]
	u.mu.Unlock()
	if known {
		return due, nil
	}
	arrived, err := u.hasArrived(ctx, ih)
	if err != nil {
		return false, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.dues[ih.Name] = !arrived
	return !arrived, nil
}

// hasArrived reports whether a node has nothing left to upgrade.
func (u *upgrade) hasArrived(ctx context.Context, ih inventory.Host) (bool, error) {
	if !u.nodes[ih.Name].arrived(u.Cluster.Spec.Kubernetes.Version) {
		return false, nil
	}
	others, err := u.exchanged(ctx, ih)
	if err != nil || len(others) > 0 {
		return false, err
	}
	h, files, err := u.nodeFiles(ih)
	if err != nil {
		return false, err
	}
	if ih.Role == inventory.RoleControlPlane {
		manifest, err := h.ReadFile(ctx, etcdManifest)
		if err != nil {
			return false, err
		}
		if _, changed, err := hardened(manifest); err != nil || changed { // written by an older ha-install
			return false, err
		}
	}
	if owed, err := changes(ctx, h, "configure", files); err != nil || len(owed) > 0 {
		return false, err
	}
	owed, err := u.settingsOwed(ctx, ih)
	return len(owed) == 0, err
}

// patience is how long to wait for components that an earlier run has just started.
const patience = time.Minute

// comesUp reports whether a master runs or comes up by itself. If not, it is upgraded
// again: the cause may be gone, and a kubelet backs off for five minutes after repeated
// failures.
func (u *upgrade) comesUp(ctx context.Context, ih inventory.Host) bool {
	if u.nodes[ih.Name].out == nil {
		return true
	}
	if u.Planning() { // a plan does not wait
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return phase.Wait(ctx, u.columnRuns(ih)) == nil
}

// exchange runs the upgrade script. The master must already be disabled in the balancers.
func (u *upgrade) exchange(ctx context.Context, ih inventory.Host) error {
	runtime, err := u.reconfigureRuntime(ctx, ih)
	if err != nil {
		return err
	}
	return u.columnStep(ctx, ih, stepUpgrade, upgradeScript, kubeadm.Init{EtcdExisting: true}, u.stageDir(), ih.Name, etcdArgument(ih), apiArgument(ih), runtime, u.unpins(ih))
}

// runtimeBinaries require a containerd restart when they change.
var runtimeBinaries = []string{"containerd", "containerd-shim-runc-v2", "runc"}

// reconfigureRuntime updates the node's configuration files. It returns "restart" if the
// script must restart containerd for new binaries, otherwise "keep".
func (u *upgrade) reconfigureRuntime(ctx context.Context, ih inventory.Host) (string, error) {
	h, err := u.host(ih.Name)
	if err != nil {
		return "", err
	}
	if err := keepCopy(ctx, h, kube.KubeletConfig); err != nil {
		return "", err
	}
	p := u.configure(ih)
	done, err := p.Done(ctx)
	if err == nil && !done {
		err = p.Do(ctx)
	}
	if err != nil {
		return "", err
	}
	others, err := u.exchanged(ctx, ih)
	for _, item := range others {
		if slices.Contains(runtimeBinaries, path.Base(item.Dest)) {
			return "restart", err
		}
	}
	return "keep", err
}

// comeBack re-enables a master in the balancers after a failed upgrade, if its API
// server is ready.
func (s *Site) comeBack(ctx context.Context, ih inventory.Host) error {
	if s.apiReady(ih).Run(ctx) != nil {
		phase.Tell(ctx, ih.Name+": its API server is not ready; the balancers send it no clients until the next run")
		return nil
	}
	return s.enable(ctx, ih)
}

// othersCarry checks that all other masters run their components, vote, and have a
// stable leader.
func (s *Site) othersCarry(ih inventory.Host) phase.Check {
	op := restartOf(ih)
	return s.othersCarryWhile(op, etcd.Want{}, s.columnRuns)
}

// othersCarryWhile checks that quorum holds during op, and that every other master
// passes whole.
func (s *Site) othersCarryWhile(op etcd.Operation, want etcd.Want, whole func(inventory.Host) phase.Check) phase.Check {
	return phase.Check{Name: "the masters other than " + op.Host + " to be healthy", Run: func(ctx context.Context) error {
		want := want
		want.Op, want.Watch = &op, sayMissing(ctx)
		if _, err := s.members.Gate(ctx, want, etcd.PreGateBudget); err != nil {
			return phase.Final(err)
		}
		for _, other := range s.Cluster.ControlPlanes() {
			if other.Name == op.Host {
				continue
			}
			if err := whole(other).Run(ctx); err != nil {
				return err
			}
		}
		return nil
	}}
}

// imagesThere checks that a host still has the images just before its upgrade. A kubelet
// that is low on disk space deletes unused images.
func (u *upgrade) imagesThere(ih inventory.Host) phase.Check {
	return phase.Check{Name: "the images on " + ih.Name, Run: func(ctx context.Context) error {
		missing, err := u.missingImages(ctx, ih)
		if err != nil || len(missing) == 0 {
			return err
		}
		var names []string
		for _, item := range missing {
			names = append(names, item.Images...)
		}
		return phase.Final(&ConflictError{
			What: fmt.Sprintf("%s had %s when this run began, but they are gone", ih.Name, strings.Join(names, ", ")),
			Why:  "a kubelet deletes unused images when its disk is more than 85 % full; an operator may also have deleted them",
			Run:  "see `df -h /var/lib/containerd` on " + ih.Name + ", then run the same command again: it imports them once more",
		})
	}}
}

// renewsWithin is a generous bound for a live leader to renew its lease. It renews every
// 2 s, and the lease lasts 15 s. Without a leader, a drain evicts pods that Services
// still route to.
const renewsWithin = 6 * time.Second

// runs checks the version that a master's API server reports and the images of its pods.
// A manifest alone does not prove what runs.
func (u *upgrade) runs(ih inventory.Host, to string) phase.Check {
	return phase.Check{Name: ih.Name + " to run " + to, Run: func(ctx context.Context) error {
		client, err := u.api(ctx, ih)
		if err != nil {
			return err
		}
		said, err := client.Discovery().ServerVersion()
		if err != nil {
			return err
		}
		if said.GitVersion != to {
			return fmt.Errorf("its API server reports version %s", said.GitVersion)
		}
		h, err := u.host(ih.Name)
		if err != nil {
			return err
		}
		wanted, err := manifestTags(ctx, h)
		if err != nil {
			return err
		}
		return client.ColumnIs(ctx, ih.Name, wanted)
	}}
}

func (u *upgrade) explainMaster(ctx context.Context, ih inventory.Host) ([]phase.Change, error) {
	to := u.Cluster.Spec.Kubernetes.Version
	seen := u.nodes[ih.Name]
	others, err := u.exchanged(ctx, ih)
	if err != nil {
		return nil, err
	}
	explained, err := u.explainConfigure(ctx, ih)
	if err != nil {
		return nil, err
	}
	changes := []phase.Change{{Kind: changeCertificate, Name: "all but the CA set's", Text: "renewed", Withheld: withheldSecret}}
	changes = append(changes, u.explainDrain(ih)...)
	for _, item := range others {
		changes = append(changes, phase.Change{Kind: changeBinary, Name: item.Dest, Text: item.Version})
	}
	changes = append(changes, explained...)
	if seen.arrived(to) {
		owed, err := u.settingsOwed(ctx, ih)
		if err != nil {
			return nil, err
		}
		changes = append(changes, owed...)
	}
	v := etcd.Verdict{}
	if planned := u.plannedEtcd(); planned != nil {
		v = *planned
	} else {
		v = u.members.Look(ctx, etcd.Options{ReadOnly: true})
	}
	d := etcd.Project(v, restartOf(ih))
	for _, component := range kube.Components {
		c := phase.Change{Kind: changeRestart, Name: component, Text: fromTo(seen.manifests[component], to)}
		if component == "etcd" {
			c.Text, c.Figures = "one member; the others hold quorum meanwhile", figures(d.Before, d.After)
		}
		changes = append(changes, c)
	}
	return append(changes, phase.Change{Kind: changeRestart, Name: "kubelet", Text: fromTo(seen.kubelet, to)}), nil
}

// fromTo formats a version change, or the single version if it is unchanged.
func fromTo(is, to string) string {
	if is == to {
		return to
	}
	return is + " -> " + to
}
