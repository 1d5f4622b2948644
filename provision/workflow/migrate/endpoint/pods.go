package endpoint

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/provision/step/repoint"
)

// work asks nothing of the nodes once a change has begun: going on, or back, may be what repairs them.
func (m *move) work() rehearse.Work {
	w := rehearse.Work{ConfigMaps: true, Daemons: []types.NamespacedName{
		{Namespace: metav1.NamespaceSystem, Name: kube.KubeProxy},
		netplugin.AgentOf(m.Cluster),
		{Namespace: metav1.NamespaceSystem, Name: netpolicy.Name},
	}}
	if m.begins {
		w.Restarts = true
		w.Ready = inventory.HostNames(m.Cluster.Nodes())
	}
	return w
}

// restartProxies follows the change of their ConfigMap, which they read only when they start.
func (m *move) restartProxies() phase.Phase {
	restart := phase.Change{Kind: phase.ChangeRestart, Name: "DaemonSet kube-system/" + kube.KubeProxy, Text: "one node at a time; Services keep working"}
	return phase.Phase{
		Name: kube.KubeProxy, After: []string{"configmaps"}, Explain: phase.Explains(restart),
		Foresee: phase.Foresees(phase.NotKnown, restart),
		Done: session.FromAPI(m.Session, func(ctx context.Context, client *kube.Client) (bool, error) {
			stale, err := client.StaleProxies(ctx)
			return !stale, err
		}),
		Do: m.WithAPI(func(ctx context.Context, client *kube.Client) error {
			return client.RestartDaemons(ctx, metav1.NamespaceSystem, kube.KubeProxy)
		}),
		Gate: []phase.Check{gate.RolledOut(m.Session, metav1.NamespaceSystem, kube.KubeProxy)}, GateTimeout: gate.RolloutTimeout(m.Session),
	}
}

// awaitDaemons waits for the DaemonSets to which apply's steps have given the endpoint so far.
func (m *move) awaitDaemons(name string) phase.Phase {
	rolledOut := phase.Check{Name: "the DaemonSets to use " + m.Endpoint(), Run: m.WithAPI(func(ctx context.Context, client *kube.Client) error {
		for _, namespace := range repoint.Namespaces {
			sets, err := client.AppsV1().DaemonSets(namespace).List(ctx, metav1.ListOptions{})
			for i := 0; err == nil && i < len(sets.Items); i++ {
				if set := &sets.Items[i]; repoint.Given(&set.Spec.Template.Spec, m.Endpoint()) {
					err = gate.RolledOut(m.Session, namespace, set.Name).Run(ctx)
				}
			}
			if err != nil {
				return err
			}
		}
		return nil
	})}
	return phase.Phase{Name: name, Gate: []phase.Check{rolledOut}, GateTimeout: gate.RolloutTimeout(m.Session)}
}
