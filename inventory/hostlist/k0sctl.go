package hostlist

import (
	"cmp"
	"net/netip"
	"regexp"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

func isK0sctl(root *value) bool {
	return strings.HasPrefix(root.peek("apiVersion").plain(), "k0sctl.k0sproject.io/")
}

// k0sctl reads the document of the kind Cluster. The file's others may be k0s's configuration, or manifests.
func (r *reader) k0sctl(root *value, others []*value) {
	root.get("apiVersion")
	root.get("kind")
	r.setName(root.get("metadata", "name"))
	r.setVersion(root.get("spec", "k0s", "version"))
	config := root.get("spec", "k0s", "config")
	for _, other := range others {
		if config == nil && strings.HasPrefix(other.peek("apiVersion").plain(), "k0s.k0sproject.io/") {
			config = other
		} else {
			r.note(other.place, "this document is not carried over", "list manifests in spec.addons")
		}
	}
	r.k0sConfig(config)
	for _, h := range root.get("spec", "hosts").elements() {
		r.k0sHost(h)
	}
	r.unused(root, config)
}

func (r *reader) k0sConfig(config *value) {
	config.get("apiVersion")
	config.get("kind")
	api, network := config.get("spec", "api"), config.get("spec", "network")
	r.setNetwork(network.get("podCIDR"), network.get("serviceCIDR"), network.get("clusterDomain"))
	r.setPlugin(network.get("provider"), "custom")
	r.addSANs(api.get("sans"))
	if balancing := network.get("controlPlaneLoadBalancing"); balancing.get("enabled").isTrue() {
		instance := itemAt(balancing.get("keepalived", "vrrpInstances").elements(), 0)
		for i, vip := range instance.get("virtualIPs").elements() {
			if i > 0 {
				r.note(vip.place, "only the first of virtualIPs is carried over", "")
				break
			}
			address := *vip
			address.text, _, _ = strings.Cut(vip.text, "/")
			r.setEndpoint(&address, nil, false)
		}
	}
	if r.endpoint.Host == "" && api.peek("externalAddress") != nil {
		r.setEndpoint(api.get("externalAddress"), api.get("port"), true)
	}
}

var k0sRoles = map[string]inventory.Role{
	"controller": inventory.RoleControlPlane, "controller+worker": inventory.RoleControlPlane, "single": inventory.RoleControlPlane, "worker": inventory.RoleWorker,
}

func (r *reader) k0sHost(v *value) {
	role, connection := v.get("role").plain(), v.first("ssh", "openSSH")
	switch {
	case k0sRoles[role] == "":
		r.fail(v.place, "a host's role is missing or not known", "want one of controller, controller+worker, single, worker")
		return
	case v.get("reset").isTrue():
		r.leaveOut(v, "this host is left out, because it is marked with reset", "")
		return
	case connection == nil:
		r.leaveOut(v, "this host is left out, because it is not reached through SSH", "")
		return
	}
	login := func(of *value) inventory.SSH { return r.login(of.get("user"), of.get("port"), of.get("keyPath")) }
	h := inventory.Host{
		Role: k0sRoles[role], Name: r.address(v.get("hostname"), "hostname", isAddress), SSH: login(connection),
		Address:         r.address(connection.get("address"), "address", isAddress),
		InternalAddress: r.address(v.get("privateAddress"), "privateAddress", isIP),
	}
	if v.peek("ssh") != nil { // openSSH leaves the user to ~/.ssh/config
		h.SSH.User = cmp.Or(h.SSH.User, "root")
	}
	h.SSH.Bastion = r.bastion(connection.get("bastion", "address"), login(connection.get("bastion")))
	noTaints := r.installFlags(&h, v.get("installFlags"))
	if h.Role == inventory.RoleControlPlane {
		h.Taints = masterTaints(h.Taints, noTaints || v.get("noTaints").isTrue() && role == "controller+worker" || role == "single")
	}
	if ip, err := netip.ParseAddr(h.Address); err == nil && !ip.IsPrivate() && h.InternalAddress == "" { // k0sctl asks the host
		r.noteName(v.place, "without privateAddress, the cluster uses the public address of", cmp.Or(h.Name, strings.ReplaceAll(h.Address, ":", "-")), "if the hosts have a private network, set privateAddress")
	}
	r.add(v.place, h)
}

// flagName matches a flag, and no value that a message must not quote.
var flagName = regexp.MustCompile(`^--?[a-z][a-z-]{0,40}$`)

// installFlags carries --labels and --taints over, and reports whether a controller runs all pods.
func (r *reader) installFlags(h *inventory.Host, flags *value) (noTaints bool) {
	var args []*value
	for _, flag := range flags.elements() {
		split, err := shellWords(flag.plain()) // k0sctl joins the items, and a shell splits them
		if err != nil || !flag.isEmpty() && !flag.is(scalar) {
			r.note(flag.place, "this flag of k0s is not carried over", "")
		}
		for _, word := range split {
			args = append(args, &value{text: word, place: flag.place})
		}
	}
	h.Labels = map[string]string{}
	for i := 0; i < len(args); i++ {
		at := args[i].place
		name, text, joined := strings.Cut(args[i].text, "=")
		if next := itemAt(args, i+1); !joined && next != nil && !strings.HasPrefix(next.text, "-") {
			text, i = next.text, i+1
		}
		on := text == "" || (&value{text: text}).isTrue()
		switch {
		case name == "--labels":
			for item := range strings.SplitSeq(text, ",") {
				key, label, _ := strings.Cut(item, "=")
				r.addLabel(h.Labels, key, &value{text: label, place: at})
			}
		case name == "--taints":
			for item := range strings.SplitSeq(text, ",") {
				h.Taints = append(h.Taints, r.taints([]*value{{text: item, place: at}})...)
			}
		case name == "--no-taints" || name == "--single":
			noTaints = noTaints || on
		case name == "--enable-worker" && on: // every master is a Node
		case flagName.MatchString(name):
			r.note(at, "the flag "+name+" of k0s is not carried over", "")
		default:
			r.note(at, "this flag of k0s is not carried over", "")
		}
	}
	return noTaints
}
