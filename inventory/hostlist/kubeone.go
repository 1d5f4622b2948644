package hostlist

import (
	"cmp"
	"slices"

	"github.com/ha-install/ha-install/inventory"
)

// kubeOneCluster reads KubeOne's own manifest, which lists the hosts if Terraform does not.
func (r *reader) kubeOneCluster(root *value) {
	root.get("apiVersion")
	root.get("kind")
	r.setName(root.get("name"))
	r.setVersion(root.get("versions", "kubernetes"))
	r.setEndpoint(root.get("apiEndpoint", "host"), root.get("apiEndpoint", "port"), true)
	r.addSANs(root.get("apiEndpoint", "alternativeNames"))
	r.kubeOneNetwork(root.get("clusterNetwork"))
	for _, h := range root.get("controlPlane", "hosts").elements() {
		r.kubeOneHost(h, inventory.RoleControlPlane)
	}
	for _, h := range root.get("staticWorkers", "hosts").elements() {
		r.kubeOneHost(h, inventory.RoleWorker)
	}
	if dynamic := root.get("dynamicWorkers"); !dynamic.isEmpty() {
		r.note(dynamic.place, "dynamicWorkers are not carried over: KubeOne's machine-controller creates these machines", "list existing machines in staticWorkers")
		dynamic.items = nil
	}
	r.unused(root)
}

func (r *reader) kubeOneNetwork(network *value) {
	r.setNetwork(network.get("podSubnet"), network.get("serviceSubnet"), network.get("serviceDomainName"))
	plugins := network.get("cni")
	for _, name := range plugins.names() {
		if plugin := plugins.get(name); plugin != nil {
			r.setPlugin(&value{text: name, place: plugin.place}, "external")
		}
	}
	replaces := plugins.get("cilium", "kubeProxyReplacement")
	r.network.CNI.Cilium.KubeProxyReplacement = replaces.isTrue() || replaces.plain() == "strict"
}

func (r *reader) kubeOneHost(v *value, role inventory.Role) {
	v.get("isLeader")                                            // no master is special here
	if v.peek("sshAgentSocket").plain() == "env:SSH_AUTH_SOCK" { // the default
		v.get("sshAgentSocket")
	}
	h := inventory.Host{
		Role: role, Name: r.address(v.get("hostname"), "hostname", isAddress), Labels: r.labels(v.get("labels")),
		Address:         r.address(v.get("publicAddress"), "publicAddress", isAddress),
		InternalAddress: r.address(v.get("privateAddress"), "privateAddress", isIP),
		SSH:             r.login(v.get("sshUsername"), v.get("sshPort"), v.get("sshPrivateKeyFile")),
	}
	h.SSH.User = cmp.Or(h.SSH.User, "root")
	h.SSH.HostKeys = r.hostKey(v.get("sshHostPublicKey"))
	jump := r.login(v.get("bastionUser"), v.get("bastionPort"), v.get("bastionPrivateKeyFile"))
	jump.User = cmp.Or(jump.User, h.SSH.User)
	if jump.IdentityFiles == nil {
		jump.IdentityFiles = h.SSH.IdentityFiles
	}
	if h.SSH.Bastion = r.bastion(v.get("bastion"), jump); h.SSH.Bastion != nil {
		h.SSH.Bastion.HostKeys = r.hostKey(v.get("bastionHostPublicKey"))
	}
	h.Taints = r.kubeOneTaints(v.get("taints"))
	if role == inventory.RoleWorker && len(h.Taints) == 0 {
		h.Taints = nil
	}
	r.add(v.place, h)
}

// kubeOneTaints returns nil only if there is no list. As in an inventory, a list replaces a master's usual taint.
func (r *reader) kubeOneTaints(v *value) []inventory.Taint {
	if v == nil {
		return nil
	}
	var spelled []*value
	for _, t := range v.elements() {
		key := t.get("key").plain()
		if key == "node-role.kubernetes.io/master" { // its name before Kubernetes 1.24, which no pod of kubeadm tolerates any more
			key = controlPlaneKey
		}
		text := key + "=" + t.get("value").plain() + ":" + t.get("effect").plain()
		if !slices.ContainsFunc(spelled, func(earlier *value) bool { return earlier.text == text }) {
			spelled = append(spelled, &value{text: text, place: t.place})
		}
	}
	return append([]inventory.Taint{}, r.taints(spelled)...)
}
