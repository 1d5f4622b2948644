package sim

import (
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

const (
	// decayDir has a file for each live item that a node has lost. It holds the UID of the pod whose successor
	// brings the item back, if a pod does.
	decayDir        = "/run/decay/"
	damagedDatabase = "/var/lib/containerd/io.containerd.metadata.v1.bolt/damaged"
	// TenantPod is the pod whose link or host port Decay takes, in the namespace "shop".
	TenantPod = "web-0"
)

// daemonOwner is a DaemonSet whose pod sets live items up when it starts.
type daemonOwner struct{ namespace, name, app string }

var (
	ownerFlannel = daemonOwner{flannelName, flannelName, ""}
	ownerCilium  = daemonOwner{"kube-system", "cilium", "cilium"}
	// liveOwners has the live items by name. Those with the zero value come back by a script.
	liveOwners = map[string]daemonOwner{
		subnetFile: ownerFlannel, "flannel.1": ownerFlannel, "flannel-v6.1": ownerFlannel, "FLANNEL-POSTRTG": ownerFlannel, "other nodes": ownerFlannel,
		ciliumConfig: ownerCilium, "cilium_host": ownerCilium, "cilium_vxlan": ownerCilium, "CILIUM_POST_nat": ownerCilium,
		"KUBE-SERVICES":       {"kube-system", "kube-proxy", "kube-proxy"},
		"KUBE-ROUTER-FORWARD": {"kube-system", "kube-router-firewall", "kube-router-firewall"},
		"CoreDNS":             {"kube-system", "coredns-local", "kube-dns"},
		"veth":                {"shop", TenantPod, ""}, "lxc": {"shop", TenantPod, ""},
		"leaked": {}, "unreserved": {}, "cni0": {}, "CNI-HOSTPORT-DNAT": {},
	}
)

func (h *Host) ownerOf(item string) daemonOwner {
	if o := liveOwners[item]; o != ownerFlannel || !hasCilium(h.w.API) {
		return o
	}
	return ownerCilium
}

func (h *Host) podOf(o daemonOwner) string {
	switch {
	case o == ownerFlannel:
		return h.name
	case o.name == TenantPod:
		return o.name
	case o.name == "kube-proxy": // its DaemonSet has no selector, so runDaemons would remove a pod with the usual name
		return o.name + "-of-" + h.name
	}
	return o.name + "-daemon-on-" + h.name
}

// startOwner returns the UID of an owner's pod. It starts one if there is none.
func (h *Host) startOwner(o daemonOwner) string {
	api, name := h.w.API, h.podOf(o)
	if api.Peek("pods", o.namespace, name) == nil {
		switch {
		case o == ownerFlannel:
			h.startFlannel()
		case strings.Contains(name, "-daemon-on-"):
			runDaemons(api)
		default:
			owner := metav1.OwnerReference{APIVersion: "apps/v1", Kind: "DaemonSet", Name: o.name, Controller: new(true)}
			api.Set("pods", o.namespace, name, corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"k8s-app": o.app}, OwnerReferences: []metav1.OwnerReference{owner}},
				Spec:       corev1.PodSpec{NodeName: h.name, Containers: []corev1.Container{{Name: o.name}}},
				Status:     corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
			})
		}
	}
	meta, _ := api.Peek("pods", o.namespace, name)["metadata"].(kubeapi.Object)
	return fmt.Sprint(meta["uid"])
}

// Decay takes from a node an item that lives in its kernel or in /run, by the item's name.
func (w *World) Decay(name, item string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[name]
	if _, known := liveOwners[item]; !known {
		return fmt.Errorf("the simulator cannot take %s from a node", item)
	}
	h.damaged = true
	uid := ""
	if o := h.ownerOf(item); o.name != "" {
		uid = h.startOwner(o)
	}
	h.Put(decayDir+strings.ReplaceAll(item, "/", "|"), 0o600, uid)
	if item == "CNI-HOSTPORT-DNAT" {
		stored, err := json.Marshal(map[string]any{
			"config": []byte(`{"name":"` + h.podNetwork() + `","cniVersion":"0.3.1","plugins":[{"type":"portmap"}]}`), "netns": "/var/run/netns/cni-1",
			"capabilityArgs": json.RawMessage(`{"portMappings":[{"HostPort":8080,"ContainerPort":8080,"Protocol":"tcp"}]}`), "result": json.RawMessage(`{"ips":[]}`),
		})
		h.Put("/var/lib/cni/results/"+h.podNetwork()+"-"+containerID(TenantPod)+"-eth0", 0o600, string(stored))
		return err
	}
	return nil
}

// CutPods sets PodsCut. No restart of flannel helps, although its deleted pods are replaced there.
func (w *World) CutPods(names ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.PodsCut = names
	for _, name := range names {
		w.hosts[name].damaged = true
	}
}

// Decayed lists the live items that a node lacks.
func (h *Host) Decayed() (items []string) {
	for _, file := range h.under(strings.TrimSuffix(decayDir, "/")) {
		items = append(items, strings.ReplaceAll(strings.TrimPrefix(file, decayDir), "|", "/"))
	}
	return items
}

func (h *Host) regain(item string) { delete(h.Files, decayDir+strings.ReplaceAll(item, "/", "|")) }

// replaceOwners gives a deleted owner a new pod, which sets its items up.
func (w *World) replaceOwners() {
	for _, h := range w.hosts {
		if !h.damaged {
			continue
		}
		if slices.Contains(w.PodsCut, h.name) {
			h.startFlannel()
		}
		for _, item := range h.Decayed() {
			was := string(h.Files[decayDir+strings.ReplaceAll(item, "/", "|")].Content)
			if was != "" && h.startOwner(h.ownerOf(item)) != was {
				h.regain(item)
			}
		}
	}
}

func (h *Host) podNetwork() string {
	if hasCilium(h.w.API) {
		return "portmap"
	}
	return "cbr0"
}

// PodState answers declared/live.sh.
func (h *Host) PodState(args []string) ([]byte, error) {
	var b strings.Builder
	lost := h.Decayed()
	unless := func(item, line string) {
		if !slices.Contains(lost, item) {
			b.WriteString(line + "\n")
		}
	}
	for _, family := range args[1:] {
		b.WriteString("family " + family + "\n")
		unless("KUBE-SERVICES", `-A PREROUTING -m comment --comment "kubernetes service portals" -j KUBE-SERVICES`)
		unless("FLANNEL-POSTRTG", `-A POSTROUTING -m comment --comment "flanneld masq" -j FLANNEL-POSTRTG`)
		unless("CILIUM_POST_nat", `-A POSTROUTING -m comment --comment "cilium-feeder: CILIUM_POST_nat" -j CILIUM_POST_nat`)
		unless("KUBE-ROUTER-FORWARD", `-A FORWARD -m comment --comment "kube-router netpol - TEMCG2JMHZYE7H7T" -j KUBE-ROUTER-FORWARD`)
		b.WriteString("listed\n")
	}
	for _, file := range []string{subnetFile, ciliumConfig} {
		unless(file, "file "+file)
	}
	for _, link := range []string{"flannel.1", "flannel-v6.1", "cilium_host", "cilium_vxlan"} {
		unless(link, "link "+link)
	}
	for _, name := range h.w.API.Names("nodes") {
		spec, _ := h.w.API.Peek("nodes", "", name[1:])["spec"].(kubeapi.Object)
		subnets, _ := spec["podCIDRs"].([]any)
		for _, subnet := range subnets {
			unless(map[bool]string{true: "cni0", false: "other nodes"}[name[1:] == h.name], routeLine(netip.MustParsePrefix(fmt.Sprint(subnet))))
		}
	}
	h.describeSandboxes(&b, lost)
	const uptime = 86400
	fmt.Fprintf(&b, "nameserver 198.51.100.53\nclock %d %d\n", time.Now().Add(h.Clock).Unix(), uptime)
	return []byte(b.String()), nil
}

func routeLine(subnet netip.Prefix) string {
	raw := subnet.Addr().AsSlice()
	if subnet.Addr().Is6() {
		return fmt.Sprintf("route %x %02x", raw, subnet.Bits())
	}
	slices.Reverse(raw)
	return fmt.Sprintf("route %X %08X", raw, 1<<subnet.Bits()-1)
}

// describeSandboxes has the DNS pod's, and a tenant's.
func (h *Host) describeSandboxes(b *strings.Builder, lost []string) {
	if !h.active(containerdUnit) {
		b.WriteString("sandboxes 0\n")
		return
	}
	dns, prefix := daemonIP(h.address), strings.TrimSuffix(daemonIP(h.address), "53")
	tenant := prefix + "7"
	either := func(item, without, with string) string {
		return map[bool]string{true: without, false: with}[slices.Contains(lost, item)]
	}
	fmt.Fprintln(b, "sandbox", containerID("coredns"), h.podNetwork(), "kube-system/coredns-local-daemon-on-"+h.name, "veth1 up -", dns+",", "-",
		either("CoreDNS", "198.51.100.54", "198.51.100.53"))
	state := either("veth", "gone", either("lxc", "gone", "up"))
	ports, unreserved := either("CNI-HOSTPORT-DNAT", "ports", "-"), either("unreserved", tenant+",", "-")
	if state != "up" || ports != "-" || unreserved != "-" {
		fmt.Fprintln(b, "sandbox", containerID(TenantPod), h.podNetwork(), "shop/"+TenantPod, "veth2", state, ports, tenant+",", unreserved, "-")
	}
	fmt.Fprintf(b, "held %s\nheld %s\nsandboxes 2\n", dns, tenant)
	for i := 2; i < 255 && slices.Contains(lost, "leaked"); i++ {
		if address := fmt.Sprint(prefix, i); address != dns && address != tenant {
			fmt.Fprintln(b, "leaked", address)
		}
	}
}

// FreeAddresses answers decay/free.sh.
func (h *Host) FreeAddresses(args []string) ([]byte, error) {
	if slices.Contains(args, daemonIP(h.address)) {
		h.w.accuse("%s frees the address of a running pod", h.name)
	}
	if len(args) > 1 {
		h.regain("leaked")
	}
	return nil, nil
}

// ReserveAddresses answers decay/reserve.sh.
func (h *Host) ReserveAddresses(args []string) ([]byte, error) {
	if slices.Contains(args, containerID(TenantPod)) {
		h.regain("unreserved")
	}
	return nil, nil
}

// RaiseBridge answers decay/bridge.sh.
func (h *Host) RaiseBridge(args []string) ([]byte, error) {
	if slices.Contains(strings.Fields(args[0]), h.gateway()+"/24") {
		h.regain("cni0")
	}
	return nil, nil
}

// MapPorts answers decay/ports.sh.
func (h *Host) MapPorts(args []string, in io.Reader, _ io.Writer) error {
	var input struct {
		Name          string
		PrevResult    json.RawMessage
		RuntimeConfig struct{ PortMappings []json.RawMessage }
	}
	if err := json.NewDecoder(in).Decode(&input); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if args[0] == containerID(TenantPod) && input.Name == h.podNetwork() && input.PrevResult != nil && len(input.RuntimeConfig.PortMappings) > 0 {
		h.regain("CNI-HOSTPORT-DNAT")
	}
	return nil
}

// DamageRuntime damages containerd's database. It then runs without its plugins, and its containers run on.
func (w *World) DamageRuntime(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hosts[name].Put(damagedDatabase, 0o600, "")
}

func (h *Host) lacksPlugins() bool {
	_, damaged := h.Files[damagedDatabase]
	return damaged
}

// withoutPlugins is how ctr fails then.
func (h *Host) withoutPlugins(argv []string) error {
	return h.failure(argv, 1, "ctr: unknown service containerd.services.containers.v1.Containers")
}

const pluginFailed = `level=warning msg="failed to load plugin" error="failed to get \"io.containerd.lease.v1\" plugin: invalid database"`

// ResetRuntime answers members/reset_runtime.sh.
func (h *Host) ResetRuntime([]string) []func() error {
	acts := h.RestartControlPlane(true)[:1]
	if _, master := h.Files[etcdManifest]; master {
		acts = h.RestartControlPlane(true)[:3]
	}
	return append(acts, func() error {
		h.halt(containerdUnit)
		h.Images, h.Aside = map[string]string{}, append(h.Aside, "/var/lib/containerd")
		for _, file := range []string{damagedDatabase, wordsDir + "containerd", wordsDir + "kubelet"} {
			delete(h.Files, file)
		}
		for _, item := range h.Decayed() {
			h.regain(item)
		}
		return nil
	})
}
