package sim

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// The simulator knows of the two pod networks only where their agents run, and which files they write.
const (
	ciliumConfig  = "/etc/cni/net.d/05-cilium.conflist"
	flannelConfig = "/etc/cni/net.d/10-flannel.conflist"
	subnetFile    = "/run/flannel/subnet.env"
	bridgeLink    = "/sys/class/net/cni0"
	movedLabel    = "ha-install.io/cilium"
	flannelName   = "kube-flannel"
)

func hasCilium(api *kubeapi.Server) bool {
	return api.Peek("daemonsets", "kube-system", "cilium") != nil
}

// runsOn knows only the selector that Cilium has beside flannel.
func runsOn(set *appsv1.DaemonSet, n *corev1.Node) bool {
	return set.Spec.Template.Spec.NodeSelector[movedLabel] == "" || n.Labels[movedLabel] != ""
}

// controlCilium replaces deleted pods, which other worlds leave deleted.
func controlCilium(api *kubeapi.Server) {
	const operator = "cilium-operator"
	if hasCilium(api) {
		runDaemons(api)
	}
	if api.Peek("deployments", "kube-system", operator) == nil {
		api.Remove("pods", "kube-system", operator)
	} else if api.Peek("pods", "kube-system", operator) == nil {
		api.Set("pods", "kube-system", operator, corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"name": operator}},
			Status:     corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
		})
	}
}

// RunFlannel gives each Node its pod of flannel, which only migrate network looks at. Later Nodes get theirs by
// themselves, so it does nothing in a cluster that has such pods.
func (w *World) RunFlannel() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.runsFlannel() {
		return
	}
	for _, h := range w.sorted() {
		h.startFlannel()
	}
}

func (w *World) runsFlannel() bool {
	return slices.ContainsFunc(w.sorted(), func(h *Host) bool { return w.API.Peek("pods", flannelName, h.name) != nil })
}

func (h *Host) startFlannel() {
	api := h.w.API
	if api.Peek("nodes", "", h.name) == nil || api.Peek("daemonsets", flannelName, flannelName) == nil || api.Peek("pods", flannelName, h.name) != nil {
		return
	}
	api.Set("pods", flannelName, h.name, corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "DaemonSet", Name: flannelName, Controller: new(true)}}},
		Spec:       corev1.PodSpec{NodeName: h.name, HostNetwork: true},
		Status:     corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
	})
	h.Put(subnetFile, 0o644, h.announceIPv6())
	if h.joinsFlannel() {
		h.Bridge = h.w.nodeUID(h.name)
	}
}

func stopFlannel(api *kubeapi.Server) {
	for _, key := range api.Names("pods") {
		if name, is := strings.CutPrefix(key, flannelName+"/"); is {
			api.Remove("pods", flannelName, name)
		}
	}
}

// joinsFlannel reports whether a pod that starts now makes flannel's bridge.
func (h *Host) joinsFlannel() bool {
	_, open := h.Files[subnetFile]
	_, taken := h.Files[ciliumConfig]
	return !h.w.bornWithCilium(h) && !taken && (open || !hasCilium(h.w.API))
}

func (w *World) bornWithCilium(h *Host) bool {
	_, flannel := h.Files[flannelConfig]
	return w.cilium && !flannel
}

// runAgents lets the agents that have started do their work on the hosts.
func (w *World) runAgents(act string) {
	if !hasCilium(w.API) {
		return
	}
	for _, h := range w.sorted() {
		h.startFlannel()
		if w.API.Peek("pods", "kube-system", "cilium-daemon-on-"+h.name) == nil || !h.active("kubelet.service") {
			continue
		}
		if h.Bridge != "" {
			w.accuse("%s: Cilium and flannel both give out the addresses of %s", act, h.name)
		}
		h.Put(ciliumConfig, 0o600, "cilium")
		h.Put("/run/cilium/state", 0o600, "")
	}
}

// awaitNetwork makes a new Node of a cluster with Cilium wait for its agent.
func (h *Host) awaitNetwork(n *corev1.Node) {
	if h.w.bornWithCilium(h) {
		n.Status.Conditions[0].Status, n.Status.Conditions[0].Message = corev1.ConditionFalse, noNetwork
	}
}

const noNetwork = "container runtime network not ready: cni plugin not initialized"

func giveNetwork(api *kubeapi.Server, n *corev1.Node) {
	if c := n.Status.Conditions; len(c) > 0 && c[0].Message == noNetwork {
		c[0].Status, c[0].Message = corev1.ConditionTrue, ""
		api.Set("nodes", "", n.Name, n)
	}
}

// RemoveCilium answers the RemoveCommand of that plugin.
func (h *Host) RemoveCilium([]string) ([]byte, error) {
	h.remove("/run/cilium")
	return nil, nil
}

// RemoveFlannel answers the RemoveCommand of that plugin.
func (h *Host) RemoveFlannel([]string) ([]byte, error) {
	h.Bridge = ""
	delete(h.Files, subnetFile)
	delete(h.Files, flannelConfig)
	return nil, nil
}

// ExpectPlugin says which pod network a cluster gets that is installed from now on.
func (w *World) ExpectPlugin(plugin inventory.CNIPlugin) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.etcd.members) == 0 || !slices.ContainsFunc(w.sorted(), func(h *Host) bool { _, master := h.Files[etcdManifest]; return master }) {
		w.cilium = plugin == inventory.CNICilium
	}
}
