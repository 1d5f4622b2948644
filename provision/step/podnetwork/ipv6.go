package podnetwork

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates/flannel"
)

// AddingIPv6 is the annotation that kubeadm-config has from when it names both families until all pods have them.
const AddingIPv6 = gatekeeper.AddingIPv6

// RefuseWhileAddingIPv6 takes the annotations of kubeadm-config.
func RefuseWhileAddingIPv6(annotations map[string]string) error {
	if annotations[AddingIPv6] == "" {
		return nil
	}
	return gatekeeper.InterruptedIPv6()
}

// LacksIPv6 reports whether the inventory is dual stack, but MigrateCommand has yet to make the cluster so.
func LacksIPv6(ctx context.Context, c *inventory.Cluster, client *kube.Client) (bool, error) {
	if !c.Spec.Network.DualStack() || !c.Spec.Network.CNI.Managed() {
		return false, nil
	}
	config, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, layout.KubeadmConfigMap, metav1.GetOptions{})
	if err != nil {
		return false, err
	}
	return config.Annotations[AddingIPv6] != "" || !repoint.HasBothFamilies([]byte(config.Data[layout.KubeadmConfigKey])), nil
}

// PinIPv6 makes flannel use each node's ipv6Address. It returns no step unless flannel is dual stack.
func PinIPv6(s *session.Session) []phase.Phase {
	if network := s.Cluster.Spec.Network; !network.DualStack() || network.CNI.Plugin != inventory.CNIFlannel {
		return nil
	}
	explain := func(node string) phase.Change {
		return phase.Change{Kind: phase.ChangeObject, Name: "Node " + node, Text: "names its IPv6 address for flannel, which restarts if it uses another"}
	}
	p := phase.Phase{Name: "flannel-ipv6", After: []string{"init", "join"}, Foresee: phase.Foresees(phase.ToChange, explain("of each new host"))}
	p = phase.Over(p, phase.Items[tunnelEnd]{
		Due:     func(ctx context.Context) ([]tunnelEnd, error) { return unpinned(ctx, s) },
		Explain: func(t tunnelEnd) phase.Change { return explain(t.node) },
	})
	p.Do = func(ctx context.Context) error { return pin(ctx, s) } // it reads at each attempt
	return []phase.Phase{p}
}

// tunnelEnd has the IPv6 address that a node should use, and its two annotations.
type tunnelEnd struct{ node, wanted, pinned, announced string }

// unpinned lists the nodes whose flannel does not use their address, or may choose another at its next start.
func unpinned(ctx context.Context, s *session.Session) (due []tunnelEnd, _ error) {
	nodes, err := session.FetchNodes(ctx, s)
	wanted := map[string]string{}
	for _, ih := range s.Remaining(s.Cluster.Nodes()) {
		wanted[ih.Name] = ih.IPOf(inventory.IPv6).String()
	}
	for _, n := range nodes {
		t := tunnelEnd{n.Name, wanted[n.Name], n.Annotations[flannel.PinnedIPv6], n.Annotations[flannel.AnnouncedIPv6]}
		if t.wanted != "" && (t.pinned != t.wanted || t.announced != t.wanted) {
			due = append(due, t)
		}
	}
	return due, err
}

func pin(ctx context.Context, s *session.Session) error {
	ctx, cancel := context.WithTimeout(ctx, s.ScaleTimeout(agentTimeout))
	defer cancel()
	var restarted []string
	return awaitPods(ctx, s, "flannel to use the nodes' IPv6 addresses", s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		due, err := unpinned(ctx, s)
		if err != nil || len(due) == 0 {
			return err
		}
		var waiting []string
		for _, t := range due {
			if t.pinned != t.wanted {
				patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, flannel.PinnedIPv6, t.wanted)
				if _, err := client.CoreV1().Nodes().Patch(ctx, t.node, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
					return err
				}
			}
			// A flannel that has announced nothing yet may or may not have seen the annotation.
			if t.announced != "" && t.announced != t.wanted && !slices.Contains(restarted, t.node) {
				if err := DeleteDaemonPods(ctx, client, t.node, flannel.Namespace, flannel.DaemonSet); err != nil {
					return err
				}
				restarted = append(restarted, t.node)
			}
			waiting = append(waiting, t.node)
		}
		return errors.New("not yet on " + strings.Join(waiting, ", "))
	}))
}
