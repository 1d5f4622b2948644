package network

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates/flannel"
	"github.com/ha-install/ha-install/templates/timing"
)

// probeIPv6 follows the firewalls' new rules. It judges the hosts as new ones: of a running cluster,
// preflight probes no links, and only warns.
func (a *addition) probeIPv6() phase.Phase {
	works := phase.Check{Name: "IPv6 to work between the nodes", Run: func(ctx context.Context) error {
		var all []error
		for _, f := range node.RunPreflight(ctx, a.Session, a.Bundle, false, preflight.Options{ListenAlways: true, AddsIPv6: true}).Findings {
			if f.HindersIPv6(a.Cluster.Spec.Network.IPv6) {
				all = append(all, &failure.ConflictError{What: strings.TrimPrefix(f.Host+": "+f.Seen, ": "), Why: "preflight's check " + f.Check + " wants " + f.Wanted, Run: f.Fix})
			}
		}
		return phase.Final(phase.Join(all...))
	}}
	return phase.Phase{Name: "ipv6", Gate: []phase.Check{works}, GateTimeout: timing.RestartTimeout}
}

// mastersTurns come first: a controller-manager with one network exits when it sees a Node with two subnets.
func (a *addition) mastersTurns(ctx context.Context) ([]phase.Stage, error) {
	r := controlplane.Rollout{Files: map[string][]host.File{}, Explain: func(f host.File) phase.Change {
		return phase.Change{Kind: phase.ChangeFile, Name: f.Path, Text: "with both families; the cluster keeps " + a.Cluster.Spec.Network.IPv6.ServiceCIDR + " for good"}
	}}
	for _, component := range []string{certs.APIServer, certs.ControllerManager} {
		edited, err := session.Gather(ctx, a.Session, a.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) ([]host.File, error) {
			return controlplane.EditManifest(ctx, h, component, func(pod *corev1.Pod) error {
				pod.Spec.Containers[0].Command = withNetworks(pod.Spec.Containers[0].Command, a.Cluster)
				return nil
			})
		})
		if err != nil {
			return nil, err
		}
		for name, files := range edited {
			r.Files[name] = append(r.Files[name], files...)
		}
	}
	return r.Stages(ctx, a.Kit)
}

// withNetworks returns the command of an API server or a controller-manager for the inventory's networks.
func withNetworks(command []string, c *inventory.Cluster) (edited []string) {
	for _, word := range command {
		switch flag, _, _ := strings.Cut(word, "="); {
		case flag == "--service-cluster-ip-range":
			edited = append(edited, flag+"="+c.Spec.Network.ServiceCIDRs())
		case flag == "--cluster-cidr":
			edited = append(edited, flag+"="+c.Spec.Network.PodCIDRs())
			for _, mask := range repoint.MaskFlags(c) {
				edited = append(edited, "--"+mask.Name+"="+mask.Value)
			}
		case !strings.HasPrefix(flag, "--"+repoint.MaskFlag):
			edited = append(edited, word)
		}
	}
	return edited
}

// storeNetworks writes kubeadm-config last, and the stage with it. Each kube-proxy restarts in its node's turn.
func (a *addition) storeNetworks() phase.Phase {
	return phase.Phase{
		Name: "configmaps",
		Do: func(ctx context.Context) error {
			if err := a.store(ctx, node.KubeProxyConfigMap.ConfigMap, node.KubeProxyConfigMap.Key, ""); ignoreNotFound(err) != nil {
				return err
			}
			return a.record(ctx, addingToNodes)
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "the ConfigMaps of kubeadm and kube-proxy", Text: "with both families; from here on, the cluster cannot go back"}),
	}
}

// record takes "" at the end.
func (a *addition) record(ctx context.Context, stage string) error {
	return a.store(ctx, layout.KubeadmConfigMap, layout.KubeadmConfigKey, stage)
}

func (a *addition) store(ctx context.Context, name, key, stage string) error {
	client, err := a.AnyAPI(ctx)
	if err != nil {
		return err
	}
	return kube.EditConfigMaps(ctx, client, kube.ConfigMapEdit{Namespace: metav1.NamespaceSystem, Name: name, Edit: func(cm *corev1.ConfigMap) error {
		if cm.Data[key] == "" {
			return nil
		}
		content, err := repoint.Networks(a.Cluster, inventory.Host{}, []byte(cm.Data[key]))
		cm.Data[key] = string(content)
		if delete(cm.Annotations, podnetwork.AddingIPv6); stage != "" {
			metav1.SetMetaDataAnnotation(&cm.ObjectMeta, podnetwork.AddingIPv6, stage)
		}
		return err
	}})
}

// enforcePolicies precedes the first pod with an IPv6 address, which would be open to all.
func (a *addition) enforcePolicies() phase.Phase {
	p := podnetwork.ReconcilePolicy(a.Kit, false)
	p.Name = "policy-ipv6"
	p.Gate, p.GateTimeout = []phase.Check{gate.RolledOut(a.Session, metav1.NamespaceSystem, netpolicy.Name)}, gate.RolloutTimeout(a.Session)
	return p
}

// restartFlannel goes round twice. A running flannel ignores a Node on which only the IPv6 annotations
// have changed (handleUpdateLeaseEvent), so it knows only those that restarted before it.
func (a *addition) restartFlannel() phase.Phase {
	return phase.Phase{
		Name: "restart-flannel",
		Do: func(ctx context.Context) error {
			for _, ih := range slices.Concat(a.order, a.order[:len(a.order)-1]) {
				if err := a.onNode(ih, func(t turn) []step { return []step{t.flannelWithIPv6} })(ctx); err != nil {
					return failure.OnHost(ih.Name, err)
				}
			}
			return a.record(ctx, addingToPods)
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeRestart, Name: "flannel", Text: "twice on each node; pods keep their connections"}),
	}
}

// flannelWithIPv6 knows by the subnet file that the new pod has announced the node.
func (t turn) flannelWithIPv6(ctx context.Context) error {
	if err := t.restartDaemon(ctx, flannel.Namespace, flannel.DaemonSet); err != nil {
		return err
	}
	return t.await(ctx, "flannel on "+t.name, func(ctx context.Context) error {
		settings, err := t.host.ReadFile(ctx, netplugin.FlannelSubnetFile)
		if err == nil && !bytes.Contains(settings, []byte("FLANNEL_IPV6_SUBNET=")) {
			err = errors.New("it has not taken the IPv6 subnet")
		}
		return err
	})
}

func (a *addition) finish() phase.Phase {
	return phase.Phase{
		Name: "finish",
		Do: func(ctx context.Context) error {
			if err := a.record(ctx, ""); err != nil {
				return err
			}
			phase.Tell(ctx, "the cluster is dual stack. A Service gets an IPv6 address when you set its ipFamilyPolicy. Older backups lack IPv6, so take a new one: ha-install backup create INVENTORY")
			return nil
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: "the annotation " + podnetwork.AddingIPv6}),
	}
}
