package hostlist

import (
	"cmp"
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
	r.addSANs(api.get("sans"))
	if balancing := network.get("controlPlaneLoadBalancing"); balancing.get("enabled").isTrue() {
		instance := itemAt(balancing.get("keepalived", "vrrpInstances").elements(), 0)
		if vip := itemAt(instance.get("virtualIPs").elements(), 0); vip != nil {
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
	if v.get("noTaints").isTrue() && role == "controller+worker" || role == "single" {
		h.Taints = []inventory.Taint{}
	}
	r.installFlags(&h, v.get("installFlags"))
	r.add(v.place, h)
}

// installFlags carries --labels and --taints over.
func (r *reader) installFlags(h *inventory.Host, flags *value) {
	h.Labels = map[string]string{}
	for _, flag := range flags.elements() {
		name, text, _ := strings.Cut(strings.Replace(flag.plain(), " ", "=", 1), "=")
		if name != "--labels" && name != "--taints" {
			r.note(flag.place, "this flag of k0s is not carried over", "")
			continue
		}
		for item := range strings.SplitSeq(strings.Trim(text, `"'`), ",") {
			if key, label, _ := strings.Cut(item, "="); name == "--labels" {
				r.addLabel(h.Labels, key, &value{text: label, place: flag.place})
			} else {
				h.Taints = append(h.Taints, r.taints([]*value{{text: item, place: flag.place}})...)
			}
		}
	}
}
