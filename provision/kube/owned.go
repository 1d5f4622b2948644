package kube

import (
	"context"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
)

// These annotations list the labels and taints that a Node has from the inventory. They change in the
// same update as what they list.
const (
	OwnLabels = "ha-install.io/labels" // key=value,...
	OwnTaints = "ha-install.io/taints" // key=value:Effect,...
)

// NodeSettings are the labels and taints that the inventory gives a Node.
type NodeSettings struct {
	Labels map[string]string
	Taints []corev1.Taint
	// KeepTaint is the key of a taint that stays even if the inventory has dropped it.
	KeepTaint string
	// RunsPods takes from a master what kubeadm gave it to keep pods and Services' addresses away.
	RunsPods bool
}

// NodeDifference is what NodeSettings.Reconcile did to a Node.
type NodeDifference struct {
	// Removed names what it took away, such as "label a=b".
	Removed []string
	// Changed means that a label, a taint or an existing record changed.
	Changed bool
	// Unrecorded means that the Node got its first record.
	Unrecorded bool
}

// Reconcile gives n the settings, and takes away those that an earlier call recorded and that still
// have their value.
func (s NodeSettings) Reconcile(n *corev1.Node) NodeDifference {
	var removed []string
	for label := range strings.SplitSeq(n.Annotations[OwnLabels], ",") {
		key, value, _ := strings.Cut(label, "=")
		_, wanted := s.Labels[key]
		if has, there := n.Labels[key]; there && has == value && !wanted {
			delete(n.Labels, key)
			removed = append(removed, "label "+label)
		}
	}
	ours := strings.Split(n.Annotations[OwnTaints], ",")
	if s.RunsPods {
		ours = append(ours, "node-role.kubernetes.io/control-plane:NoSchedule")
		_, has := n.Labels[corev1.LabelNodeExcludeBalancers]
		if _, wanted := s.Labels[corev1.LabelNodeExcludeBalancers]; has && !wanted {
			delete(n.Labels, corev1.LabelNodeExcludeBalancers)
			removed = append(removed, "label "+corev1.LabelNodeExcludeBalancers)
		}
	}
	n.Spec.Taints = slices.DeleteFunc(n.Spec.Taints, func(t corev1.Taint) bool {
		wanted := t.Key == s.KeepTaint || slices.ContainsFunc(s.Taints, func(o corev1.Taint) bool { return o.MatchTaint(&t) })
		if wanted || !slices.Contains(ours, t.ToString()) {
			return false
		}
		removed = append(removed, "taint "+t.ToString())
		return true
	})
	changed, hadRecord := addLabelsAndTaints(n, s.Labels, s.Taints), n.Annotations[OwnLabels]+n.Annotations[OwnTaints] != ""
	recorded := s.record(n)
	return NodeDifference{Removed: removed, Changed: changed || len(removed) > 0 || recorded && hadRecord, Unrecorded: recorded && !hadRecord}
}

// record writes the annotations, and reports whether they changed.
func (s NodeSettings) record(n *corev1.Node) (changed bool) {
	var labels, taints []string
	for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
		labels = append(labels, key+"="+s.Labels[key])
	}
	for _, t := range s.Taints {
		taints = append(taints, t.ToString())
	}
	slices.Sort(taints)
	for key, list := range map[string]string{OwnLabels: strings.Join(labels, ","), OwnTaints: strings.Join(taints, ",")} {
		changed = changed || n.Annotations[key] != list
		if delete(n.Annotations, key); list != "" {
			metav1.SetMetaDataAnnotation(&n.ObjectMeta, key, list)
		}
	}
	return changed
}

// ReconcileNode applies NodeSettings.Reconcile to a Node of the cluster.
func (c *Client) ReconcileNode(ctx context.Context, name string, s NodeSettings) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		n, err := c.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if d := s.Reconcile(n); d.Changed || d.Unrecorded {
			_, err = c.CoreV1().Nodes().Update(ctx, n, metav1.UpdateOptions{FieldManager: fieldManager})
		}
		return err
	})
}
