package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/templates/cilium"
	"github.com/ha-install/ha-install/templates/flannel"
	"github.com/ha-install/ha-install/templates/timing"
)

var daemonsRestart = phase.Change{Kind: phase.ChangeRestart, Name: "the pods of DaemonSets", Text: "are deleted unless they use the host's network, and return with new addresses"}

// joinCilium frees the node's subnet before Cilium takes it.
func (m *move) joinCilium(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "to-cilium",
		Do: m.onNode(ih, func(t turn) []step {
			return []step{t.closeFlannel, t.deletePods, t.run(podnetwork.DetachPodsCommand()...), t.label(true)}
		}),
		Gate: append([]phase.Check{
			podnetwork.UnlessAgentCrashes(m.Session, m.daemonRuns(ih, cilium.DaemonSet)), m.leftFlannel(ih), m.daemonRuns(ih, clusterdns.DaemonSet),
		}, podnetwork.VerifyPods(m.Session).Gate...),
		Explain: phase.Explains(daemonsRestart,
			phase.Change{Kind: phase.ChangeStart, Name: "Cilium's agent", Text: "takes the node's pod subnet; the host is not rebooted"}),
	}
}

// joinFlannel ends with flannel's subnet file, by which the survey knows that it has finished. Its gate asks
// only this node: a fault between the others may be the reason for going back.
func (m *move) joinFlannel(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "to-flannel",
		Do: m.onNode(ih, func(t turn) []step {
			return []step{t.closeFlannel, t.label(false), t.stopCilium, t.run("rm", "-f", ciliumTraits.ConfigFile), t.deletePods, t.restartFlannel}
		}),
		Gate: []phase.Check{m.daemonRuns(ih, clusterdns.DaemonSet)},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: "Cilium's agent", Text: "with its programs, links and rules"},
			daemonsRestart, phase.Change{Kind: phase.ChangeRestart, Name: "flannel", Text: "here, and on the nodes that still have Cilium"}),
	}
}

func (m *move) daemonRuns(ih inventory.Host, name string) phase.Check {
	return phase.Check{Name: name + " on " + ih.Name, Every: time.Second, Run: m.WithAPI(func(ctx context.Context, client *kube.Client) error {
		return client.DaemonsReady(ctx, name, []string{ih.Name})
	})}
}

func (m *move) leftFlannel(ih inventory.Host) phase.Check {
	return phase.Check{Name: ih.Name + " to use Cilium", Run: func(ctx context.Context) error {
		switch is, err := readHost(ctx, m.On(ih.Name)); {
		case err != nil, is.onCilium():
			return err
		case is.bridge:
			return phase.Final(errors.New("flannel has restarted meanwhile, and taken a pod again\nrun: the same command again"))
		}
		return errors.New("its agent has not written " + ciliumTraits.ConfigFile)
	}}
}

// turn changes one drained node. Each of its steps can be repeated.
type turn struct {
	*move
	name   string
	host   host.Host
	client *kube.Client
}

type step func(context.Context) error

func (m *move) onNode(ih inventory.Host, steps func(turn) []step) step {
	return m.WithAPI(func(ctx context.Context, client *kube.Client) error {
		for _, do := range steps(turn{move: m, name: ih.Name, host: m.On(ih.Name), client: client}) {
			if err := do(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

func (t turn) listed() inventory.Host {
	ih, _ := t.Cluster.HostByName(t.name)
	return ih
}

func (t turn) await(ctx context.Context, what string, check step) error {
	ctx, cancel := context.WithTimeout(ctx, timing.RestartTimeout)
	defer cancel()
	return phase.Wait(ctx, phase.Check{Name: what, Run: check})
}

func (t turn) run(argv ...string) step {
	return func(ctx context.Context) error { return system.RunAll(ctx, t.host, argv) }
}

// closeFlannel keeps the successors of deleted pods waiting.
func (t turn) closeFlannel(ctx context.Context) error {
	return t.run("rm", "-f", netplugin.FlannelSubnetFile)(ctx)
}

func (t turn) label(moved bool) step {
	return func(ctx context.Context) error { return setLabel(ctx, t.client, t.name, moved) }
}

func setLabel(ctx context.Context, client *kube.Client, name string, moved bool) error {
	value := "null"
	if moved {
		value = `"true"`
	}
	patch := fmt.Appendf(nil, `{"metadata":{"labels":{%q:%s}}}`, cilium.MovedLabel, value)
	_, err := client.CoreV1().Nodes().Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

// deletePods gives the pods that a drain leaves on the pod network their graceful shutdown. Those that
// nothing would create again stay, and restart in place.
func (t turn) deletePods(ctx context.Context) error {
	return t.deleteAndAwait(ctx, "its pods to leave the pod network", func(p corev1.Pod) bool {
		owner := metav1.GetControllerOf(&p)
		return !p.Spec.HostNetwork && owner != nil && owner.Kind == "DaemonSet"
	})
}

func (t turn) deleteAndAwait(ctx context.Context, what string, match func(corev1.Pod) bool) error {
	list, err := t.client.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + t.name})
	if err != nil {
		return err
	}
	doomed := slices.DeleteFunc(list.Items, func(p corev1.Pod) bool { return !match(p) })
	for _, p := range doomed {
		if err := t.client.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, metav1.DeleteOptions{}); ignoreNotFound(err) != nil {
			return err
		}
	}
	return t.awaitGone(ctx, what, metav1.NamespaceAll, metav1.ListOptions{FieldSelector: "spec.nodeName=" + t.name}, func(p corev1.Pod) bool {
		return slices.ContainsFunc(doomed, func(d corev1.Pod) bool { return d.UID == p.UID })
	})
}

func (m *move) awaitGone(ctx context.Context, what, namespace string, o metav1.ListOptions, match func(corev1.Pod) bool) error {
	ctx, cancel := context.WithTimeout(ctx, max(m.Drain.Timeout, time.Minute))
	defer cancel()
	return phase.Wait(ctx, phase.Check{Name: what, Run: m.WithAPI(func(ctx context.Context, client *kube.Client) error {
		list, err := client.CoreV1().Pods(namespace).List(ctx, o)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(list.Items, match); i >= 0 {
			return fmt.Errorf("pod %s/%s is still on %s", list.Items[i].Namespace, list.Items[i].Name, list.Items[i].Spec.NodeName)
		}
		return nil
	})})
}

func ofDaemonSet(name string) func(corev1.Pod) bool {
	return func(p corev1.Pod) bool {
		owner := metav1.GetControllerOf(&p)
		return owner != nil && owner.Kind == "DaemonSet" && owner.Name == name
	}
}

// stopCilium also deletes the CiliumNode, so that the other agents send no more packets into the tunnel.
func (t turn) stopCilium(ctx context.Context) error {
	here := metav1.ListOptions{FieldSelector: "spec.nodeName=" + t.name}
	if err := t.awaitGone(ctx, "Cilium's agent to stop", metav1.NamespaceSystem, here, ofDaemonSet(cilium.DaemonSet)); err != nil {
		return err
	}
	untyped, err := t.client.Dynamic()
	if err != nil {
		return err
	}
	ciliumNodes := schema.GroupVersionResource{Group: "cilium.io", Version: "v2", Resource: "ciliumnodes"}
	if err := untyped.Resource(ciliumNodes).Delete(ctx, t.name, metav1.DeleteOptions{}); ignoreNotFound(err) != nil {
		return err
	}
	return node.RemoveCilium(ctx, t.host)
}

// restartFlannel makes it write the routes again that Cilium has replaced, and then deleted.
func (t turn) restartFlannel(ctx context.Context) error {
	others := t.due[1+slices.Index(inventory.HostNames(t.due), t.name):]
	for _, name := range append(inventory.HostNames(others), t.name) {
		if err := podnetwork.DeleteDaemonPods(ctx, t.client, name, flannel.Namespace, flannel.DaemonSet); err != nil {
			return err
		}
	}
	return nil
}
