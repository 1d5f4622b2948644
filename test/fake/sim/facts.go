package sim

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"
)

// HoldsVIP reports whether the host has the VIP. Among keepalived peers, the first by name
// holds it, but a master that has yet to join does not take it from one that has. A host that hears no peer holds it too.
func (h *Host) HoldsVIP() bool {
	if !h.keepalived() {
		return false
	}
	for _, other := range h.w.hosts {
		if other.precedes(h) && !h.DropsVRRP && other.keepalived() && other.Units["keepalived.service"].announcesTo(h) {
			return false
		}
	}
	return true
}

func (h *Host) precedes(other *Host) bool {
	if h.w.served != nil && h.hasJoined() != other.hasJoined() {
		return h.hasJoined()
	}
	return h.name < other.name
}

func (h *Host) hasJoined() bool {
	_, master := h.Files[etcdManifest]
	return master && bytes.Contains(h.Files["/var/lib/ha-install/cluster.json"].Content, []byte("established"))
}

// hear answers preflight's VRRP listener with the test's packets, unless keepalived already
// uses the router ID. Adverts between balancers and the listening time are not simulated.
func (h *Host) hear(argv []string) ([]byte, error) {
	if h.Minimal && h.Packages["keepalived"] != installed {
		return nil, h.failure(argv, 127, "perl: not found")
	}
	config, own := string(h.Files["/etc/keepalived/keepalived.conf"].Content), "    virtual_router_id "+argv[6]+"\n"
	if strings.HasPrefix(config, "# Written by ha-install ") && strings.Contains(config, own) {
		return []byte("known\nend\n"), nil
	}
	if argv[4] != h.address && argv[5] == "" {
		return nil, h.failure(argv, 2, "no interface has "+argv[4])
	}
	var b strings.Builder
	for _, packet := range h.VRRPPackets {
		fmt.Fprintf(&b, "%x\n", packet)
	}
	return []byte(b.String() + "end\n"), nil
}

// announcesTo reports whether keepalived on h accepts this unit's adverts.
func (u *Unit) announcesTo(h *Host) bool {
	other := h.Units["keepalived.service"]
	sameVIP := h.w.Endpoints == nil || u.addresses[0] == other.addresses[0]
	return slices.Contains(u.peers, h.address) && u.router == other.router && sameVIP
}

// peersIn returns the unicast peers and router ID of a keepalived configuration.
func peersIn(config string) (peers []string, router string) {
	_, id, _ := strings.Cut(config, "virtual_router_id ")
	router, _, _ = strings.Cut(id, "\n")
	_, after, _ := strings.Cut(config, "unicast_peer {")
	list, _, _ := strings.Cut(after, "}")
	for line := range strings.Lines(list) {
		if fields := strings.Fields(line); len(fields) > 0 { // options follow the address
			peers = append(peers, fields[0])
		}
	}
	return peers, router
}

func (h *Host) keepalived() bool {
	u := h.Units["keepalived.service"]
	return u != nil && u.Active && strings.Contains(u.Runs, "keepalived.conf") && h.bindsVRRP()
}

// facts answers the preflight's script as a healthy Debian host does, with the
// traces of a cluster that are on it.
func (h *Host) facts(args []string) []byte {
	var b strings.Builder
	say := func(format string, v ...any) { fmt.Fprintf(&b, format+"\n", v...) }
	stamp := func() string { return fmt.Sprintf("%.9f", float64(time.Now().UnixNano())/1e9) }
	etcd := args[0]
	say("clock_begin=%s", stamp())
	say("kernel=Linux\nmachine=%s\nhostname=%s\ncores=4\nmemory_kb=8000000\nsystemd=1", h.machine(), h.hostname())
	say("os=%s", strings.ReplaceAll(h.osRelease(), "\n", "\nos="))
	say("boot_id=%s\nmachine_id=machine-%s\nproduct_uuid=uuid-%s", h.bootID(), h.name, h.name)
	say("cgroup_fs=cgroup2fs\ncgroup_controllers=cpu cpuset memory pids")
	for _, tool := range []string{"sh", "tar", "sha256sum", "stat", "env", "systemd-run", "systemctl", "dpkg", "mount", "losetup", "cp", "ip", "perl"} {
		say("tool=%s", tool)
	}
	for _, key := range []string{"net/ipv4/ip_forward", "net/netfilter/nf_conntrack_max"} {
		say("sysctl_%s=262144\nsysctl_writable=%s", key, key)
	}
	say("modules_known=1\nresolv_conf=/etc/resolv.conf\nresolv=nameserver 192.0.2.53")
	for module := range strings.FieldsSeq("overlay vxlan ip_set ip_set_hash_ip ip_set_hash_net xt_set xt_physdev xt_NFLOG xt_limit xt_multiport xt_conntrack xt_comment xt_TPROXY xt_CT xt_mark xt_socket") {
		say("module=%s", module)
	}
	if h.Kernel == "" || h.Packages["kernel-modules-extra-"+h.Kernel] == installed {
		say("module=br_netfilter")
	} else {
		say("kernel_release=%s\nkernel_package=kernel-core-%[1]s", h.Kernel)
	}
	for _, p := range []string{"/", etcd, "/var/lib/containerd", "/var/lib/kubelet", "/etc/kubernetes"} {
		say("disk=%s 40000000 30000000 1000000 900000 /", p)
	}
	say("addr=1: lo    inet 127.0.0.1/8 scope host lo\naddr=2: eth0    %s scope global eth0", h.ownLink())
	for _, vip := range h.vips() {
		say("addr=2: eth0    %s scope global secondary eth0", onLink(vip))
	}
	say("mac=eth0 02:00:00:00:00:%s", h.name)
	if port := h.nodeBalancerPort(); port != "" {
		say("listen=%s 00000000 1\nsocket=1 64 haproxy", port)
	}
	h.ipv6Facts(say)
	b.Write(h.swapAtBoot())
	h.traces(say, etcd)
	say("clock_end=%s", stamp())
	return []byte(b.String())
}

// StatusProbe answers read/host_probe.sh, whose arguments are "disk=DIRECTORY" and "cert=FILE".
func (h *Host) StatusProbe(args []string) []byte {
	var b strings.Builder
	say := func(format string, v ...any) { fmt.Fprintf(&b, format+"\n", v...) }
	now := float64(time.Now().Add(h.Clock).UnixNano()) / 1e9
	say("clock_begin=%.9f\nboot=%s\ninit=1 (systemd) S 0 1 1 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 1000 9 9\nuptime=%.2f", now, h.bootID(), uptime.Seconds())
	say("memory=8000000 6000000")
	for _, arg := range args {
		kind, path, _ := strings.Cut(arg, "=")
		f, there := h.Files[path]
		switch {
		case kind == "disk":
			say("disk=40000000 %d %s", 30000000-h.Filled, path)
		case kind == "journals":
			b.WriteString(h.journalTimes())
		case kind == "etcd" && there && len(h.under(etcdDir+"/member")) == 0:
			say("etcd=empty")
		case kind == "cert" && there:
			say("cert=%s", path)
			b.WriteString(certificatesIn(string(f.Content)))
		}
	}
	return []byte(b.String())
}

// certificatesIn extracts certificates from PEM or a kubeconfig, as the script's sed does.
func certificatesIn(content string) string {
	var b strings.Builder
	const begin, end = "-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----\n"
	for _, part := range strings.SplitAfter(content, end) {
		if i := strings.Index(part, begin); i >= 0 {
			b.WriteString(strings.TrimSuffix(part[i:], "\n") + "\n") // also after one that is cut short
		}
	}
	for line := range strings.Lines(content) {
		if data, ok := strings.CutPrefix(strings.TrimSpace(line), "client-certificate-data: "); ok {
			text, err := base64.StdEncoding.DecodeString(data)
			if err != nil {
				panic(err)
			}
			b.Write(text)
		}
	}
	return b.String()
}

func (h *Host) traces(say func(string, ...any), etcd string) {
	for _, p := range []string{"/etc/kubernetes/admin.conf", "/etc/kubernetes/kubelet.conf", etcd + "/member", "/var/lib/kubelet/config.yaml"} {
		if len(h.under(p)) > 0 {
			say("file=%s", p)
		}
	}
	for _, dir := range []string{"/etc/kubernetes/manifests", pkiDir, "/var/lib/kubelet/pki"} {
		for _, p := range h.under(dir) {
			say("file=%s", p)
		}
	}
	for key, p := range map[string]string{"ca": pkiDir + "/ca.crt", "journal": "/var/lib/ha-install/cluster.json"} {
		if f, ok := h.Files[p]; ok {
			say("%s=%s", key, base64.StdEncoding.EncodeToString(f.Content))
		}
	}
}
