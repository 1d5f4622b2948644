package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/phase"
)

// Labels puts the inventory's labels and taints on a Node. It keeps those set by others.
func Labels(k *Kit, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "labels", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			client, err := k.AnyAPI(ctx)
			if err != nil {
				return false, err
			}
			return client.NodeHas(ctx, ih.Name, ih.Labels, coreTaints(ih))
		},
		Do: func(ctx context.Context) error {
			client, err := k.AnyAPI(ctx)
			if err != nil {
				return err
			}
			return client.AddLabelsAndTaints(ctx, ih.Name, ih.Labels, coreTaints(ih))
		},
		After:   []string{"init", "join"},
		Explain: func(context.Context) ([]phase.Change, error) { return explainLabels(ih), nil },
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			if len(ih.Labels) == 0 { // kubeadm registers a Node with its taints
				return phase.AlreadyDone, nil, nil
			}
			return phase.ToChange, explainLabels(ih), nil
		},
	}
}

func coreTaints(ih inventory.Host) []corev1.Taint {
	taints := make([]corev1.Taint, 0, len(ih.Taints))
	for _, t := range ih.Taints {
		taints = append(taints, corev1.Taint{Key: t.Key, Value: t.Value, Effect: corev1.TaintEffect(t.Effect)})
	}
	return taints
}

func explainLabels(ih inventory.Host) []phase.Change {
	var texts []string
	for _, key := range slices.Sorted(maps.Keys(ih.Labels)) {
		texts = append(texts, "label "+key+"="+ih.Labels[key])
	}
	for _, t := range ih.Taints {
		texts = append(texts, fmt.Sprintf("taint %s=%s:%s", t.Key, t.Value, t.Effect))
	}
	return []phase.Change{{Kind: phase.ChangeObject, Name: "Node " + ih.Name, Text: strings.Join(texts, ", ")}}
}
