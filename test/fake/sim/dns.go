package sim

import (
	"cmp"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/net/dns/dnsmessage"
	"google.golang.org/grpc/test/bufconn"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

const dnsServiceIP = "10.96.0.10"

// installCoreDNS is kubeadm's addon phase. It overwrites the Service, and keeps
// the replica count and the Corefile.
func installCoreDNS(api *kubeapi.Server, pod corev1.PodSpec) {
	labels := map[string]string{"k8s-app": "kube-dns"}
	count := int32(2)
	if installed := api.Get("deployments", "kube-system", "coredns"); installed != nil {
		count = int32(replicas(installed))
	}
	api.Set("deployments", "kube-system", "coredns", appsv1.Deployment{
		Spec:   appsv1.DeploymentSpec{Replicas: &count, Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: pod}},
		Status: appsv1.DeploymentStatus{UpdatedReplicas: count, AvailableReplicas: count},
	})
	api.Set("services", "kube-system", "kube-dns", corev1.Service{Spec: corev1.ServiceSpec{ClusterIP: dnsServiceIP, Selector: labels}})
	if api.Peek("configmaps", "kube-system", "coredns") == nil {
		api.Set("configmaps", "kube-system", "coredns", corev1.ConfigMap{})
	}
}

// runDaemons gives each Node one ready pod of each DaemonSet in kube-system that has a selector.
func runDaemons(api *kubeapi.Server) {
	const on = "-daemon-on-"
	wanted := map[string]bool{}
	for _, name := range api.Names("daemonsets") {
		name, system := strings.CutPrefix(name, "kube-system/")
		var set appsv1.DaemonSet
		if system {
			typed(api.Peek("daemonsets", "kube-system", name), &set)
		}
		if set.Spec.Selector == nil {
			continue
		}
		for _, node := range api.Names("nodes") {
			var n corev1.Node
			typed(api.Peek("nodes", "", node[1:]), &n)
			if !runsOn(&set, &n) {
				continue
			}
			if name == "cilium" {
				giveNetwork(api, &n)
			}
			wanted[name+on+n.Name] = true
			pod := daemonPod(&set, &n)
			if pod.Status.PodIPs != nil && beganWithoutIPv6(api, name+on+n.Name) {
				pod.Status.PodIPs = nil
			}
			api.Set("pods", "kube-system", name+on+n.Name, pod)
		}
	}
	for _, name := range api.Names("pods") {
		if pod, system := strings.CutPrefix(name, "kube-system/"); system && strings.Contains(pod, on) && !wanted[pod] {
			api.Remove("pods", "kube-system", pod)
		}
	}
}

func daemonPod(set *appsv1.DaemonSet, n *corev1.Node) corev1.Pod {
	owner := metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("DaemonSet"))
	pod := corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Labels: set.Spec.Template.Labels, OwnerReferences: []metav1.OwnerReference{*owner}},
		Spec:       corev1.PodSpec{NodeName: n.Name, HostNetwork: set.Spec.Template.Spec.HostNetwork, Containers: []corev1.Container{{Image: set.Spec.Template.Spec.Containers[0].Image}}},
		Status:     corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
	}
	if len(n.Status.Addresses) > 0 {
		pod.Status.PodIP = daemonIP(n.Status.Addresses[0].Address)
		pod.Status.PodIPs = podIPs(n, pod.Status.PodIP)
	}
	return pod
}

func daemonIP(hostAddress string) string {
	return "10.244." + hostAddress[strings.LastIndexAny(hostAddress, ".:")+1:] + ".53"
}

// nameServer finds the CoreDNS that a lookup from this host reaches.
func (h *Host) nameServer(ip string) (*Host, *bufconn.Listener, error) {
	hosts := h.w.sorted()
	at := h
	overIPv6 := strings.HasPrefix(ip, ipv6Pods)
	if overIPv6 {
		ip = podIPv4(ip)
	}
	if ip != dnsServiceIP {
		i := slices.IndexFunc(hosts, func(other *Host) bool { return daemonIP(other.address) == ip })
		if i < 0 || overIPv6 && hosts[i].name == h.w.IPv6Cut {
			return nil, nil, syscall.ETIMEDOUT
		}
		at = hosts[i]
	} else if spec, _ := h.w.API.Get("services", "kube-system", "kube-dns")["spec"].(kubeapi.Object); spec["trafficDistribution"] == nil {
		at = cmp.Or(h.w.hosts[h.w.SharedDNS], h)
	}
	if cut := h.w.PodsCut; at.Down || at.off || at.hit("coredns") || at != h && slices.Contains(cut, at.name) && slices.Contains(cut, h.name) {
		return nil, nil, syscall.ETIMEDOUT
	}
	return at, at.server("coredns", func(p *bufconn.Listener) {
		go func() {
			for conn, err := p.Accept(); err == nil; conn, err = p.Accept() {
				go answerLookup(conn)
			}
		}()
	}), nil
}

// answerLookup knows one name, that of the API's Service.
func answerLookup(conn net.Conn) {
	defer conn.Close()
	var length uint16
	if binary.Read(conn, binary.BigEndian, &length) != nil {
		return
	}
	packed := make([]byte, length)
	var m dnsmessage.Message
	if _, err := io.ReadFull(conn, packed); err != nil || m.Unpack(packed) != nil {
		return
	}
	m.Response, m.RCode = true, dnsmessage.RCodeNameError
	if q := m.Questions[0]; strings.HasPrefix(q.Name.String(), "kubernetes.default.svc.") {
		m.RCode = dnsmessage.RCodeSuccess
		m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: [4]byte{10, 96, 0, 1}}}}
	}
	if packed, err := m.Pack(); err == nil {
		_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(packed))), packed...)) // a client that went away
	}
}
