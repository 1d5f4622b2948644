package controlplane

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// etcd needs an unhardened manifest once, to create its data. The first master's etcd does that
// alone, before kubeadm init: a restart after the joins would take three times as long.

var firstEtcdScript = shell.Script(scripts, "controlplane/first_etcd.sh", shell.Values{"START_LEARNER": startLearnerScript})

var hardenFirstEtcdScript = shell.Script(scripts, "controlplane/harden_first_etcd.sh", shell.Values{
	"STOP_PROCESS": StopProcessFunctions,
})

// firstEtcd says how kubeadm init gets its etcd.
type firstEtcd int

const (
	etcdByKubeadm firstEtcd = iota // unhardened; harden-etcd follows if there are enough masters
	etcdToCreate
	etcdCreated
)

func (e firstEtcd) config() kubeadm.Init { return kubeadm.Init{EtcdExisting: e != etcdByKubeadm} }

func findFirstEtcd(ctx context.Context, k *node.Kit) (firstEtcd, error) {
	if len(k.Cluster.ControlPlanes()) < MinMastersToHarden || k.StartsFromBackup() {
		return etcdByKubeadm, nil
	}
	h := k.On(k.First.Name)
	seen, err := h.Stat(ctx, layout.EtcdMemberDir, layout.APIServerManifest)
	if err != nil {
		return 0, err
	}
	if _, data := seen[layout.EtcdMemberDir]; data {
		manifest, err := h.ReadFile(ctx, layout.EtcdManifest)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
		if _, changed, err := HardenedManifest(manifest); err == nil && !changed {
			return etcdCreated, nil
		}
	}
	if _, begun := seen[layout.APIServerManifest]; begun { // by a release that hardened it later
		return etcdByKubeadm, nil
	}
	return etcdToCreate, nil
}

// createFirstEtcd leaves the first master with etcd's data and a hardened manifest.
func createFirstEtcd(ctx context.Context, k *node.Kit, ignores []string) error {
	ih := k.First
	if err := runKubeadmStepAt(ctx, k, ih, kubehost.InitConfig, "etcd-create", firstEtcdScript, kubeadm.Init{}, strings.Join(ignores, ",")); err != nil {
		return err
	}
	if err := awaitKubelet(ctx, k.Session, ih); err != nil {
		return err
	}
	// A log file is not enough: stopped before its first entry, etcd never elects a leader.
	starting, cancel := context.WithTimeout(ctx, timing.RestartTimeout)
	defer cancel()
	if err := phase.Wait(starting, gate.EtcdServes(k.Session, ih)); err != nil {
		return err
	}
	return runKubeadmStepAt(ctx, k, ih, kubehost.InitConfig, "etcd-harden", hardenFirstEtcdScript, etcdCreated.config(), layout.EtcdArgument(ih))
}

// StoreClusterStateAfterInit is StoreClusterStateExisting for a run that may create the cluster.
func StoreClusterStateAfterInit(k *node.Kit) phase.Phase {
	p := StoreClusterStateExisting(k.Session)
	p.Foresee = func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
		if first, err := findFirstEtcd(ctx, k); err != nil || first != etcdByKubeadm {
			return phase.AlreadyDone, nil, err
		}
		return phase.ToChange, explainClusterState(), nil
	}
	return p
}
