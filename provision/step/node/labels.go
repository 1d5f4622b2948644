package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Labels puts the inventory's labels and taints on a Node, and removes those that the inventory has
// dropped. It keeps those set by others.
func Labels(k *Kit, ih inventory.Host) phase.Phase {
	l := nodeLabels{k, ih.Name, settingsOf(k.Cluster, ih)}
	p := phase.Phase{
		Name: "labels", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			d, err := l.compare(ctx)
			return err == nil && !d.Changed, err
		},
		Do:    k.WithAPI(l.reconcile),
		After: []string{"init", "join"},
		Explain: session.FromAPI(k.Session, func(ctx context.Context, client *kube.Client) ([]phase.Change, error) {
			n, err := client.CoreV1().Nodes().Get(ctx, ih.Name, metav1.GetOptions{})
			if err != nil {
				return nil, err
			}
			effects, err := RelabelingOf(k.Cluster, ih, n).explain(ctx, client)
			return append(explainLabels(ih, l.settings.Reconcile(n.DeepCopy()).Removed...), effects...), err
		}),
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			if l.settings.RunsPods {
				return phase.ToChange, explainLabels(ih, "label "+corev1.LabelNodeExcludeBalancers), nil
			}
			if len(ih.Labels) == 0 { // kubeadm registers a Node with its taints
				return phase.AlreadyDone, nil, nil
			}
			return phase.ToChange, explainLabels(ih), nil
		},
	}
	if len(ih.Labels)+len(ih.Taints) > 0 {
		p.Gate = []phase.Check{{Name: "the record of the labels and taints of " + ih.Name, Run: l.ensureRecord}}
	}
	return p
}

func settingsOf(c *inventory.Cluster, ih inventory.Host) kube.NodeSettings {
	s := kube.NodeSettings{Labels: ih.Labels, Taints: coreTaints(ih)}
	if ih.Role == inventory.RoleControlPlane && ih.Taints == nil {
		s.KeepTaint = roleKey // no list means the usual taint
	}
	// adopt writes the empty list for what it finds, and that is no wish for a change.
	s.RunsPods = ih.Role == inventory.RoleControlPlane && ih.Taints != nil && len(ih.Taints) == 0 && !c.IsAdopted()
	return s
}

type nodeLabels struct {
	kit      *Kit
	node     string
	settings kube.NodeSettings
}

func (l nodeLabels) compare(ctx context.Context) (kube.NodeDifference, error) {
	n, err := session.FetchNode(ctx, l.kit.Session, l.node)
	if err != nil {
		return kube.NodeDifference{}, err
	}
	return l.settings.Reconcile(n), nil
}

func (l nodeLabels) reconcile(ctx context.Context, client *kube.Client) error {
	return client.ReconcileNode(ctx, l.node, l.settings)
}

// ensureRecord writes the record on a Node that has its labels and taints from kubeadm or from an earlier
// release. That is not part of Do, because a plan of such a cluster must show no change.
func (l nodeLabels) ensureRecord(ctx context.Context) error {
	d, err := l.compare(ctx)
	if err != nil || !d.Unrecorded {
		return err
	}
	return phase.Nudge(ctx, l.kit.WithAPI(l.reconcile))
}

func coreTaints(ih inventory.Host) []corev1.Taint {
	taints := make([]corev1.Taint, 0, len(ih.Taints))
	for _, t := range ih.Taints {
		taints = append(taints, corev1.Taint{Key: t.Key, Value: t.Value, Effect: corev1.TaintEffect(t.Effect)})
	}
	return taints
}

func explainLabels(ih inventory.Host, removed ...string) []phase.Change {
	var texts []string
	for _, key := range slices.Sorted(maps.Keys(ih.Labels)) {
		texts = append(texts, "label "+key+"="+ih.Labels[key])
	}
	for _, t := range ih.Taints {
		texts = append(texts, fmt.Sprintf("taint %s=%s:%s", t.Key, t.Value, t.Effect))
	}
	for _, what := range removed {
		texts = append(texts, what+" is removed")
	}
	if len(texts) == 0 {
		texts = append(texts, "forgets the labels and taints that the inventory has dropped")
	}
	return []phase.Change{{Kind: phase.ChangeObject, Name: "Node " + ih.Name, Text: strings.Join(texts, ", ")}}
}
