package network

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates/flannel"
)

// register gives a drained node its second subnet and address. The saved Node marks the turn as unfinished.
func (a *addition) register(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "register",
		Done: func(context.Context) (bool, error) { return a.registered[ih.Name], nil },
		Do: a.onNode(ih, func(t turn) []step {
			return []step{t.saveNode, t.replaceNode, t.restartKubelet, t.restartProxy, podnetwork.Repair(a.Session, ih).Do, t.run("rm", "-f", layout.SavedNodeFile)}
		}),
		Gate: []phase.Check{gate.KubeletHealthy(a.Session, ih), podnetwork.FirstFamilyWorks(a.Session)},
		Explain: phase.Explains(
			phase.Change{Kind: phase.ChangeObject, Name: "Node " + ih.Name, Text: "is deleted, and made again with an IPv6 subnet and a new UID; it keeps all else, and nothing that it owns is deleted"},
			phase.Change{Kind: phase.ChangeRestart, Name: "the kubelet and kube-proxy", Text: "with the address " + ih.IPv6Address}),
	}
}

// putBack precedes all other steps, which expect every host to have a Node.
func (a *addition) putBack(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "put-back", Host: ih.Name, Do: a.onNode(ih, func(t turn) []step { return []step{t.replaceNode} }),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "Node " + ih.Name, Text: "is made again from " + layout.SavedNodeFile}),
	}
}

// saveNode keeps the file of an interrupted run once that Node is gone.
func (t turn) saveNode(ctx context.Context) error {
	n, err := t.client.CoreV1().Nodes().Get(ctx, t.name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if seen, err := t.host.Stat(ctx, layout.SavedNodeFile); err != nil || len(seen) > 0 && len(n.Spec.PodCIDRs) > 1 {
		return err
	}
	return system.WriteJSON(ctx, t.host, layout.SavedNodeFile, 0o600, n)
}

// replaceNode exists because a Node's subnets cannot change. It makes the new Node itself: one that the
// kubelet registers would lack the cordon and the labels, and get another IPv4 subnet.
func (t turn) replaceNode(ctx context.Context) error {
	content, err := t.host.ReadFile(ctx, layout.SavedNodeFile)
	if err != nil {
		return err
	}
	var saved corev1.Node
	if err := json.Unmarshal(content, &saved); err != nil {
		return fmt.Errorf("%s: %w", layout.SavedNodeFile, err)
	}
	metav1.SetMetaDataAnnotation(&saved.ObjectMeta, flannel.PinnedIPv6, t.listed().IPOf(inventory.IPv6).String())
	return t.await(ctx, "Node "+t.name+" to be made again", func(ctx context.Context) error { return t.advance(ctx, &saved) })
}

// advance takes the next step from the saved Node to its successor. It returns nil after the last.
func (t turn) advance(ctx context.Context, saved *corev1.Node) error {
	nodes := t.client.CoreV1().Nodes()
	list, err := nodes.List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	i := slices.IndexFunc(list.Items, func(n corev1.Node) bool { return n.Name == t.name })
	if i >= 0 && len(list.Items[i].Spec.PodCIDRs) != 1 {
		_, err := nodes.Update(ctx, inherit(&list.Items[i], saved), metav1.UpdateOptions{})
		return err
	}
	next, err := successor(saved, list.Items, t.Cluster)
	if err != nil {
		return phase.Final(err)
	}
	if i < 0 {
		_, err := nodes.Create(ctx, next, metav1.CreateOptions{})
		return err
	}
	if err := refuseFinalizers(list.Items[i : i+1]); err != nil {
		return phase.Final(err)
	}
	// Admission judges a new object before its name is found to be taken.
	if _, err := nodes.Create(ctx, next, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}); err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("kept it, because a new one is not accepted: %w", err)
	}
	// A Node may own its local volumes.
	orphan := metav1.DeleteOptions{PropagationPolicy: new(metav1.DeletePropagationOrphan), Preconditions: &metav1.Preconditions{UID: &list.Items[i].UID}}
	return cmp.Or(nodes.Delete(ctx, t.name, orphan), errors.New("the garbage collector has not released the old one"))
}

// restartKubelet also edits the documents by which an upgrade knows what the node runs with. The restart
// makes the kubelet register its storage drivers and devices with the new Node.
func (t turn) restartKubelet(ctx context.Context) error {
	flags, err := kubeletflags.Read(ctx, t.host, t.listed())
	if err != nil {
		return err
	}
	file, err := flags.WithNodeIP()
	if err != nil {
		return err
	}
	files := []host.File{file}
	for _, name := range []string{kubehost.InitConfig, kubehost.JoinConfig, layout.SettingsFile, layout.StoredConfigFile} {
		content, err := t.host.ReadFile(ctx, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			content, err = repoint.Networks(t.Cluster, t.listed(), content)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		files = append(files, host.File{Path: name, Mode: 0o600, Content: content})
	}
	if err := controlplane.SwapFiles(ctx, t.host, t.listed(), files, controlplane.RestartKubelet); err != nil {
		return err
	}
	return t.await(ctx, "the kubelet of "+t.name, func(ctx context.Context) error {
		n, err := t.client.CoreV1().Nodes().Get(ctx, t.name, metav1.GetOptions{})
		if err == nil && !reportsIPv6(n, t.listed()) {
			err = errors.New("it does not report the address " + t.listed().IPv6Address)
		}
		return err
	})
}

// restartProxy saves it the back-off: it exits when its Node is deleted, and when that gets an address.
func (t turn) restartProxy(ctx context.Context) error {
	return t.restartDaemon(ctx, metav1.NamespaceSystem, kube.KubeProxy)
}

// restartDaemon replaces the node's pod of a DaemonSet, if it has one, and waits until the new one is ready.
func (t turn) restartDaemon(ctx context.Context, namespace, name string) error {
	had := false
	if err := t.deleteAndAwait(ctx, name+" on "+t.name+" to stop", func(p corev1.Pod) bool {
		is := p.Namespace == namespace && ofDaemonSet(name)(p)
		had = had || is
		return is
	}); err != nil || !had {
		return err
	}
	return t.await(ctx, name+" on "+t.name, func(ctx context.Context) error {
		list, err := t.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + t.name})
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(list.Items, ofDaemonSet(name)); i < 0 {
			return errors.New("it has no pod")
		} else if trouble := kube.PodTrouble(&list.Items[i]); trouble != "" {
			return errors.New(trouble)
		}
		return nil
	})
}

// renewPods replaces the pods that a drain leaves on a node. After the restore of an older backup, its
// bridge may have another IPv6 subnet than its Node.
func (a *addition) renewPods(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "pods-ipv6",
		Done: session.FromAPI(a.Session, func(ctx context.Context, client *kube.Client) (bool, error) {
			list, err := client.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + ih.Name})
			return err == nil && !slices.ContainsFunc(list.Items, lacksIPv6), err
		}),
		Do:      a.onNode(ih, func(t turn) []step { return []step{t.deletePods, podnetwork.Repair(a.Session, ih).Do} }),
		Gate:    []phase.Check{podnetwork.FirstFamilyWorks(a.Session)},
		Explain: phase.Explains(daemonsRestart),
	}
}

// lacksIPv6 leaves static pods out, which only their owner can restart.
func lacksIPv6(p corev1.Pod) bool {
	ended := p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
	return p.Status.PodIP != "" && kube.PodIPv6(&p) == "" && !p.Spec.HostNetwork && !ended && p.Annotations[corev1.MirrorPodAnnotationKey] == ""
}
