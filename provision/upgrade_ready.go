package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/release"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// ready checks, before any change, that the cluster can be upgraded. Only a master whose
// upgrade was interrupted may be down.
func (u *upgrade) ready() phase.Phase {
	gate := []phase.Check{u.fixedSettings(), u.configAgrees(), u.componentsAgree(), u.dnsUpgradable(), u.nothingRemoved(), u.nobodyLost(), u.budgetsAllow()}
	if u.nodes[u.order[0].Name].changed(u.Cluster.Spec.Kubernetes.Version) {
		gate = append(gate, u.othersCarry(u.order[0]))
	} else {
		gate = append(gate, u.quorumWith(etcd.Want{What: "before any change", Voters: len(u.order), AllHealthy: true, Hash: true}), u.othersCarry(u.order[0]), u.columnRuns(u.order[0]), u.leaders())
	}
	return phase.Phase{Name: "ready", Gate: gate, GateTimeout: restartGate}
}

// nothingRemoved rejects a version that removes APIs that clients still use. Each API
// server counts only its own requests since it started.
func (u *upgrade) nothingRemoved() phase.Check {
	return phase.Check{Name: "clients to use no removed API", Run: func(ctx context.Context) error {
		to, err := release.Parse(u.Cluster.Spec.Kubernetes.Version)
		if err != nil {
			return phase.Final(err)
		}
		gone, later := map[string]bool{}, map[string]bool{}
		for _, ih := range u.Cluster.ControlPlanes() {
			if u.nodes[ih.Name].out != nil {
				continue
			}
			client, err := u.api(ctx, ih)
			if err != nil {
				return err
			}
			used, err := client.DeprecatedUse(ctx)
			if err != nil {
				return err
			}
			for _, d := range used {
				if d.Gone(to.Major, to.Minor) {
					gone[d.String()] = true
				} else {
					later[d.String()] = true
				}
			}
		}
		if len(later) > 0 {
			phase.Tell(ctx, "deprecated, but still served in "+to.String()+": clients ask for "+strings.Join(slices.Sorted(maps.Keys(later)), ", "))
		}
		if len(gone) == 0 || u.AcceptRemoved {
			return nil
		}
		return phase.Final(&ConflictError{
			What: fmt.Sprintf("%s does not serve APIs that clients have used since the API servers started: %s", to, strings.Join(slices.Sorted(maps.Keys(gone)), ", ")),
			Why:  "those clients would fail as soon as the first master is upgraded; the audit log identifies them (annotation k8s.io/deprecated)",
			Run:  "update the clients; or ha-install upgrade --accept-removed-apis INVENTORY if they do not matter",
		})
	}}
}

// drained returns the Nodes that will be drained.
func (u *upgrade) drained() []string {
	var names []string
	for _, ih := range u.Cluster.Nodes() {
		if u.emptied(ih) {
			names = append(names, ih.Name)
		}
	}
	return names
}

// nobodyLost fails early if a Node to be drained runs pods that no controller would recreate.
func (u *upgrade) nobodyLost() phase.Check {
	return phase.Check{Name: "pods on the Nodes to drain to have controllers", Run: func(ctx context.Context) error {
		drained := u.drained()
		if u.DeleteUnmanaged || len(drained) == 0 {
			return nil
		}
		client, err := u.anyAPI(ctx)
		if err != nil {
			return err
		}
		var refused []error
		for _, node := range drained {
			pods, err := client.Lost(ctx, node)
			if err != nil {
				return err
			}
			if len(pods) > 0 {
				refused = append(refused, &kube.DrainError{Node: node, Pods: pods})
			}
		}
		return phase.Final(phase.Join(refused...))
	}}
}

// budgetPatience is how long to wait for a budget that allows no eviction now. A pod may
// be starting.
const budgetPatience = 30 * time.Second

// budgetsAllow fails early if a disruption budget would block a drain.
func (u *upgrade) budgetsAllow() phase.Check {
	return phase.Check{Name: "disruption budgets to let Nodes be drained", Run: func(ctx context.Context) error {
		drained := u.drained()
		if len(drained) == 0 {
			return nil
		}
		client, err := u.anyAPI(ctx)
		if err != nil {
			return err
		}
		waiting, cancel := context.WithTimeout(ctx, budgetPatience)
		defer cancel()
		var closed []kube.Budget
		err = phase.Wait(waiting, phase.Check{Name: "disruption budgets", Run: func(ctx context.Context) error {
			closed, err = client.Budgets(ctx, drained)
			switch {
			case err != nil:
				return err
			case slices.ContainsFunc(closed, func(b kube.Budget) bool { return b.Never }):
				return phase.Final(errBudget)
			case len(closed) > 0:
				return errBudget
			}
			return nil
		}})
		if len(closed) > 0 {
			return phase.Final(heldBy(closed))
		}
		return err
	}}
}

var errBudget = errors.New("a disruption budget allows no eviction")

// heldBy names the budgets and the pods whose eviction they block.
func heldBy(closed []kube.Budget) error {
	var why []string
	for _, b := range closed {
		line := fmt.Sprintf("%s/%s: %d of %d pods healthy, %d required", b.Namespace, b.Name, b.Healthy, b.Expected, b.Desired)
		if b.Never {
			line += "; as written, it never allows an eviction"
		}
		why = append(why, line+": "+strings.Join(b.Pods, ", "))
	}
	return &ConflictError{
		What: "PodDisruptionBudgets would keep Nodes from being drained",
		Why:  strings.Join(why, "\n     "),
		Run:  "add replicas to the workloads, or relax the budgets by one pod, then run the same command again",
	}
}

// fixedSettings rejects changes to settings that a running cluster cannot change.
func (u *upgrade) fixedSettings() phase.Check {
	return phase.Check{Name: "the cluster's settings", Run: func(ctx context.Context) error {
		running, _, err := u.configs(ctx)
		if err != nil {
			return err
		}
		wanted, err := kubeadm.ClusterConfiguration(u.Cluster, true)
		if err != nil {
			return phase.Final(err)
		}
		return phase.Final(sameSettings([]byte(running.document), wanted))
	}}
}

// configAgrees refuses to overwrite manual edits of kubeadm-config without consent.
// Settings added or changed in the inventory are only reported.
func (u *upgrade) configAgrees() phase.Check {
	return phase.Check{Name: "kubeadm-config to agree with the inventory", Run: func(ctx context.Context) error {
		running, wanted, err := u.configs(ctx)
		if err != nil {
			return err
		}
		d := diff(running.comparable, wanted)
		edited := false
		if takesAway(d) && !u.AcceptConfig {
			ours, err := u.byUs(ctx, func(documents []byte) (bool, error) { return kubeadm.Made(documents, []byte(running.document)) })
			if err != nil {
				return err
			}
			edited = !ours
		}
		switch {
		case d == "":
		case edited:
			return phase.Final(&ConflictError{
				What: "kubeadm-config in the cluster has settings that the inventory lacks",
				Why:  "the upgrade would remove them:\n" + d,
				Run:  "copy the settings to keep into spec.kubeadm.clusterConfiguration; or ha-install upgrade --accept-config INVENTORY to overwrite them",
			})
		default:
			phase.Tell(ctx, "kubeadm-config will be updated from the inventory:\n"+d)
		}
		return nil
	}}
}

// componentsAgree refuses to overwrite manual edits of the kubelet and kube-proxy
// ConfigMaps without consent. It checks only those that this run will write.
func (u *upgrade) componentsAgree() phase.Check {
	maps := []struct {
		component
		written func(context.Context) (bool, error)
	}{
		{ofKubelets, u.config().Done},
		{ofKubeProxy, u.addon(kube.KubeProxy).Done},
	}
	return phase.Check{Name: "settings of kubelets and kube-proxy to agree with the inventory", Run: func(ctx context.Context) error {
		client, err := u.anyAPI(ctx)
		if err != nil {
			return err
		}
		var edits []string
		for _, m := range maps {
			if written, err := m.written(ctx); written || err != nil {
				if err != nil {
					return err
				}
				continue
			}
			cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, m.configMap, metav1.GetOptions{})
			if apierrors.IsNotFound(err) {
				continue
			}
			if err != nil {
				return err
			}
			running := []byte(cm.Data[m.key])
			of, err := kubeadm.Edits(u.Cluster, m.group, running)
			if err != nil {
				return phase.Final(err)
			}
			if len(of) == 0 {
				continue
			}
			ours, err := u.byUs(ctx, func(documents []byte) (bool, error) {
				since, err := kubeadm.EditsSince(documents, m.group, running)
				return len(since) == 0, err
			})
			if err != nil {
				return err
			}
			if ours {
				continue
			}
			for _, edit := range of {
				edits = append(edits, m.configMap+": "+edit)
			}
		}
		switch {
		case len(edits) == 0:
			return nil
		case u.AcceptConfig:
			phase.Tell(ctx, "settings in the cluster's ConfigMaps will be updated from the inventory:\n"+strings.Join(edits, "\n"))
			return nil
		}
		return phase.Final(&ConflictError{
			What: "ConfigMaps in the cluster have settings that the inventory lacks",
			Why:  "the upgrade would revert them:\n     " + strings.Join(edits, "\n     "),
			Run:  "copy the settings to keep into spec.kubeadm.kubeletConfiguration or kubeProxyConfiguration; or ha-install upgrade --accept-config INVENTORY to overwrite them",
		})
	}}
}

// takesAway reports whether a unified diff removes any line.
func takesAway(diff string) bool {
	return slices.ContainsFunc(strings.Split(diff, "\n"), func(line string) bool {
		return strings.HasPrefix(line, "-") && !strings.HasPrefix(line, "---")
	})
}
