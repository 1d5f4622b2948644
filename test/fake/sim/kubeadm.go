package sim

import (
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// Certs simulates `kubeadm init phase certs all`. It keeps existing certificates.
func (h *Host) Certs() error {
	for _, ca := range []string{"/ca", "/etcd/ca", "/front-proxy-ca", "/sa"} {
		if _, ok := h.Files[pkiDir+ca+".key"]; !ok {
			h.w.t.Errorf("sim: %s: kubeadm would make %s%s.key by itself", h.name, pkiDir, ca)
		}
	}
	return h.make(func(l leaf) bool { return l.path != "" })
}

// Kubeconfigs simulates `kubeadm init phase kubeconfig` for all that a master has.
func (h *Host) Kubeconfigs() error {
	if _, ok := h.Files["/etc/kubernetes/kubelet.conf"]; !ok {
		h.Put("/etc/kubernetes/kubelet.conf", 0o600, h.kubeletsKubeconfig())
	}
	return h.make(func(l leaf) bool { return l.path == "" })
}

// make issues the wanted certificates that are missing.
func (h *Host) make(wanted func(leaf) bool) error {
	for _, l := range leaves {
		_, has := h.Files[l.file()]
		if _, key := h.Files[pkiDir+l.path+".key"]; l.path != "" && key != has {
			return h.failure([]string{"kubeadm"}, 1, "failed to write or validate certificate "+l.name+": one of its two files is missing")
		}
		if !has && wanted(l) {
			h.write(l, time.Now().Add(lifetime))
		}
	}
	return nil
}

// KubeletStart simulates `kubeadm init phase kubelet-start`.
func (h *Host) KubeletStart(config string) error {
	return h.startKubelet(h.document(config, "KubeletConfiguration"), h.document(config, "InitConfiguration"))
}

// startKubelet configures and starts the kubelet. It registers its Node once an API server is
// up.
func (h *Host) startKubelet(configuration, registration string) error {
	h.Put("/var/lib/kubelet/config.yaml", 0o644, configuration)
	h.writeKubeletFlags(registration)
	if _, ok := h.Files[kubeletClient]; !ok {
		h.enrolKubelet(time.Now().Add(lifetime))
	}
	if _, ok := h.Files[kubeletServer+".crt"]; !ok {
		h.selfSign(time.Now().Add(lifetime))
	}
	return h.start([]string{"systemctl", "start", "kubelet"}, "kubelet.service")
}

// startPods is what a kubelet that starts does with the static pods.
func (h *Host) startPods() {
	h.kubeletRuns = h.programVersion("kubelet")
	h.readKubeletFlags()
	h.apiRuns = imageTag(h.Files["/etc/kubernetes/manifests/kube-apiserver.yaml"].Content)
	if h.apiEnded || h.podsRead == "" { // running pods keep the files that they read
		h.podsRead = h.sums("/etc/kubernetes")
	}
	restarts := h.apiEnded || h.etcdHas == ""
	h.orphans, h.apiEnded = false, false
	h.startEtcd()
	if restarts {
		h.fillCaches()
	}
	h.register()
}

// register puts the Node and its static pods into the API. A new master's kubelet waits
// for the API server beside it.
func (h *Host) register() {
	if h.unreported = h.w.leader() == nil; h.unreported || !h.active("kubelet.service") {
		return
	}
	labels := map[string]string{}
	if old := h.w.API.Get("nodes", "", h.name); old == nil {
		if _, master := h.Files["/etc/kubernetes/admin.conf"]; master && !h.apiUp() {
			return
		}
		node := corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: labels, Annotations: map[string]string{"flannel.alpha.coreos.com/kube-subnet-manager": "true"}}}
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: h.nodeIP()}, {Type: corev1.NodeHostName, Address: h.name}}
		node.Spec.PodCIDRs, h.RegisteredWith = h.podCIDRs(), h.unit("kubelet.service").Flags
		h.addIPv6(&node)
		h.awaitNetwork(&node)
		h.w.API.Set("nodes", "", h.name, node)
		runDaemons(h.w.API)
		if h.w.runsFlannel() {
			h.startFlannel()
		}
	}
	h.replaceDaemons()
	h.reportKubelet()
	if h.Bridge == "" && h.joinsFlannel() { // otherwise flannel keeps the existing bridge
		h.Bridge = h.w.nodeUID(h.name)
	}
	if h.NoMirrorPods {
		return
	}
	for _, path := range h.under("/etc/kubernetes/manifests") {
		component := strings.TrimSuffix(path[strings.LastIndex(path, "/")+1:], ".yaml")
		h.w.API.Set("pods", "kube-system", component+"-"+h.name, corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"tier": "control-plane", "component": component}, Annotations: map[string]string{corev1.MirrorPodAnnotationKey: "of " + h.name}},
			Spec:       corev1.PodSpec{NodeName: h.name, Containers: []corev1.Container{{Name: component, Image: "registry.k8s.io/" + component + ":" + imageTag(h.Files[path].Content)}}},
			Status: corev1.PodStatus{
				Conditions:        []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
				ContainerStatuses: []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}},
			},
		})
	}
}

// nodeUID returns the Node's UID, or "" if there is no such Node.
func (w *World) nodeUID(name string) string {
	meta, _ := w.API.Peek("nodes", "", name)["metadata"].(kubeapi.Object)
	uid, _ := meta["uid"].(string)
	return uid
}

// reportKubelet records the kubelet's version and the host's boot in its Node.
func (h *Host) reportKubelet() {
	node := h.w.API.Get("nodes", "", h.name)
	status, _ := node["status"].(kubeapi.Object)
	info, _ := status["nodeInfo"].(kubeapi.Object)
	h.unreported = false
	h.reportAddress(status)
	info["kubeletVersion"], info["bootID"] = h.kubeletRuns, h.bootID()
	h.w.API.Set("nodes", "", h.name, node)
}

// Mark simulates mark-control-plane, the last phase of joining a master.
func (h *Host) Mark() error {
	if !h.apiUp() {
		return h.failure([]string{"kubeadm"}, 1, "the API server does not answer")
	}
	node := h.w.API.Get("nodes", "", h.name)
	if node == nil {
		return h.failure([]string{"kubeadm"}, 1, "timed out waiting for the condition")
	}
	meta := node["metadata"].(kubeapi.Object)
	labels, _ := meta["labels"].(kubeapi.Object)
	if labels == nil {
		labels = kubeapi.Object{}
	}
	labels["node-role.kubernetes.io/control-plane"] = ""
	meta["labels"] = labels
	h.taint(node)
	h.w.API.Set("nodes", "", h.name, node)
	return nil
}

// kubeadmInit is the whole of kubeadm init.
func (h *Host) kubeadmInit(argv []string) []func() error {
	config := argv[slices.Index(argv, "--config")+1]
	return []func() error{
		func() error { return h.initPreflight(argv) },
		h.Certs,
		h.Kubeconfigs,
		func() error { return h.Manifests(config) },
		func() error { return h.KubeletStart(config) },
		func() error { return h.UploadConfig(config) },
		h.Mark,
		func() error { return h.InitToken(config) },
		func() error { return h.Addons(config) },
	}
}

// FirstEtcd starts the kubelet with only etcd, before kubeadm init.
func (h *Host) FirstEtcd(config, ignored string) []func() error {
	return []func() error{
		func() error { return h.initPreflight([]string{"kubeadm", "--ignore-preflight-errors", ignored}) },
		h.Certs,
		h.Kubeconfigs,
		func() error { return h.EtcdManifest(config) },
		func() error { return h.KubeletStart(config) },
	}
}

// HardenFirstEtcd stops the kubelet and etcd, and rewrites etcd's manifest.
func (h *Host) HardenFirstEtcd(config string) []func() error {
	return []func() error{
		func() error { h.halt("kubelet.service"); return nil },
		func() error { h.EndEtcd(); h.etcdRuns = ""; return nil }, // kubeadm init waits out its restart
		func() error { return h.EtcdManifest(config) },
	}
}

// initPreflight fails as kubeadm does on the leftovers of an earlier init.
func (h *Host) initPreflight(argv []string) error {
	ignored := ""
	if i := slices.Index(argv, "--ignore-preflight-errors"); i > 0 {
		ignored = argv[i+1]
	}
	if len(h.under(etcdDir)) > 0 && !strings.Contains(ignored, "DirAvailable--var-lib-etcd") {
		return h.failure(argv, 1, "[ERROR DirAvailable--var-lib-etcd]")
	}
	if _, ok := h.Files[etcdManifest]; ok && !strings.Contains(ignored, "FileAvailable--etc-kubernetes-manifests-etcd.yaml") {
		return h.failure(argv, 1, "[ERROR FileAvailable--etc-kubernetes-manifests-etcd.yaml]")
	}
	return nil
}

// UploadConfig waits for the API server and stores the configuration in it.
func (h *Host) UploadConfig(config string) error {
	if !h.apiUp() {
		return h.failure([]string{"kubeadm"}, 1, "the API server does not answer")
	}
	if h.w.exceeded() {
		return h.failure([]string{"kubeadm"}, 1, "etcdserver: mvcc: database space exceeded")
	}
	h.store("kubeadm-config", "ClusterConfiguration", config, "ClusterConfiguration")
	return h.UploadKubelet(config)
}

// UploadKubelet simulates `kubeadm init phase upload-config kubelet`.
func (h *Host) UploadKubelet(config string) error {
	h.store("kubelet-config", "kubelet", config, "KubeletConfiguration")
	return nil
}

// store puts the document of a kind into a ConfigMap.
func (h *Host) store(configMap, key, config, kind string) {
	if document := h.document(config, kind); document != "" {
		h.w.API.Set("configmaps", "kube-system", configMap, corev1.ConfigMap{Data: map[string]string{key: document}})
	}
}

// InitToken makes the bootstrap token that init always makes.
func (h *Host) InitToken(config string) error {
	_, description, _ := strings.Cut(string(h.Files[config].Content), "description: ")
	description, _, _ = strings.Cut(description, "\n")
	h.w.API.Set("secrets", "kube-system", "bootstrap-token-abcdef", corev1.Secret{
		Type: "bootstrap.kubernetes.io/token", StringData: map[string]string{"description": description},
	})
	return nil
}

// Addons simulates `kubeadm init phase addon all`, the last thing that init makes.
func (h *Host) Addons(config string) error {
	for _, name := range []string{"coredns", "kube-proxy"} {
		if name == "kube-proxy" && strings.Contains(h.document(config, "ClusterConfiguration"), "proxy:\n  disabled: true") {
			continue
		}
		if err := h.Addon(config, name); err != nil {
			return err
		}
	}
	for _, component := range []string{"kube-controller-manager", "kube-scheduler"} {
		h.lead(component)
	}
	return nil
}

// lead gives the host's controller-manager or scheduler the leader lease.
func (h *Host) lead(component string) {
	h.w.API.Set("leases", "kube-system", component, kubeapi.Object{"spec": kubeapi.Object{"holderIdentity": h.hostname() + "_x", "renewTime": "2999-01-01T00:00:00.000000Z"}})
}

// Addon simulates `kubeadm init phase addon` for one of them. Its pods run at once.
func (h *Host) Addon(config, name string) error {
	version := h.versionIn(config)
	pods := corev1.PodSpec{Containers: []corev1.Container{{Name: name, Image: "registry.k8s.io/" + name + ":" + version}}}
	if name == "kube-proxy" {
		var was, proxy appsv1.DaemonSet
		if old := h.w.API.Get("daemonsets", "kube-system", name); old != nil {
			if err := runtime.DefaultUnstructuredConverter.FromUnstructured(old, &was); err != nil {
				return err
			}
		}
		proxy.Spec.Template.Spec = pods
		proxy.Generation = was.Generation
		if !equality.Semantic.DeepEqual(was.Spec.Template, proxy.Spec.Template) {
			proxy.Generation++
		}
		proxy.Status.ObservedGeneration = proxy.Generation
		h.w.API.Set("daemonsets", "kube-system", name, proxy)
		h.store(name, "config.conf", config, "KubeProxyConfiguration")
	} else {
		installCoreDNS(h.w.API, pods)
	}
	return nil
}

// kubeadmJoin simulates a worker's join. It requires the discovery file and a token that the
// API knows.
func (h *Host) kubeadmJoin(argv []string) []func() error {
	config := argv[slices.Index(argv, "--config")+1]
	return []func() error{
		func() error { return h.discover(argv) },
		func() error { return h.startKubelet(h.forKubelets(), h.document(config, "JoinConfiguration")) },
	}
}

func (h *Host) discover(argv []string) error {
	discovery := string(h.Files["/var/lib/ha-install/kubeadm/discovery.conf"].Content)
	config, err := clientcmd.Load([]byte(discovery))
	if err != nil || len(config.Clusters) != 1 {
		return h.failure(argv, 1, "no discovery file")
	}
	found := false
	for _, name := range h.w.API.Names("secrets") {
		if id, ok := strings.CutPrefix(name, "kube-system/bootstrap-token-"); ok && strings.Contains(discovery, id+".") {
			found = true
		}
	}
	if !found || h.w.leader() == nil {
		return h.failure(argv, 1, "the token is not valid")
	}
	for _, cluster := range config.Clusters {
		h.Put(pkiDir+"/ca.crt", 0o644, string(cluster.CertificateAuthorityData))
	}
	h.Put("/etc/kubernetes/kubelet.conf", 0o600, h.kubeletsKubeconfig())
	return nil
}

// kubeadmReset stops the containers, then removes the files.
func (h *Host) kubeadmReset() []func() error {
	remove := func(paths ...string) func() error {
		return func() error {
			for _, p := range paths {
				h.remove(p)
			}
			return nil
		}
	}
	return []func() error{
		func() error {
			h.halt("kubelet.service")
			h.orphans, h.apiEnded, h.waits, h.etcdHas, h.etcdRuns = false, false, false, "", ""
			h.apiRuns, h.kubeletRuns, h.podsRead = "", "", ""
			h.w.moveLeases(h)
			return nil
		},
		remove("/etc/kubernetes/manifests", pkiDir),
		remove("/etc/kubernetes/admin.conf", "/etc/kubernetes/super-admin.conf", "/etc/kubernetes/kubelet.conf", "/etc/kubernetes/bootstrap-kubelet.conf",
			"/etc/kubernetes/controller-manager.conf", "/etc/kubernetes/scheduler.conf"),
		remove("/var/lib/kubelet"),
	}
}

// FinalManifests writes a learner's final manifests once it has data.
func (h *Host) FinalManifests(config string) []func() error {
	return []func() error{
		func() error { h.halt("kubelet.service"); return nil },
		func() error { h.EndEtcd(); return nil },
		func() error { return h.ControlPlane(config) },
		func() error { return h.Keep(config, "settings.yaml") },
		func() error { return h.EtcdManifest(config) },
		func() error { return h.start([]string{"systemctl", "start", "kubelet"}, "kubelet.service") },
	}
}

// forKubelets returns the cluster-wide kubelet configuration.
func (h *Host) forKubelets() string {
	data, _ := h.w.API.Get("configmaps", "kube-system", "kubelet-config")["data"].(kubeapi.Object)
	config, _ := data["kubelet"].(string)
	return config
}

// Swap replaces etcd's manifest with a staged one while the kubelet, API server and etcd are
// stopped.
func (h *Host) Swap(staged, at string) []func() error {
	return []func() error{
		func() error { h.halt("kubelet.service"); return nil },
		func() error { h.apiEnded = true; return nil },
		func() error { h.EndEtcd(); return nil },
		func() error {
			f, ok := h.Files[staged]
			if !ok {
				return h.failure([]string{"mv", staged, at}, 1, "no such file")
			}
			h.Files[at] = f
			delete(h.Files, staged)
			return nil
		},
		func() error { return h.start([]string{"systemctl", "start", "kubelet"}, "kubelet.service") },
	}
}
