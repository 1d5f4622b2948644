package hostlist

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/sshjump"
)

// convert lists the hosts that have a role. It knows the variables of Ansible itself and of Kubespray.
func (a *ansible) convert() {
	for _, g := range a.groups {
		if g.level() > maxNesting {
			a.refuseNesting(a.start())
			return
		}
	}
	a.addKubesprayGroups()
	a.jump = a.kubesprayBastion()
	var members, taken []member
	var bastion *inventory.Bastion
	for _, h := range a.hosts {
		groups := a.groupsOf(h)
		m := member{h, groups, a.variablesOf(h, groups)}
		if members = append(members, m); h == a.jump {
			bastion = a.bastion(&value{text: a.addressOf(h, m.merged), place: h.place}, a.loginOf(m.merged))
		}
	}
	var read []*value
	cast := castOf(members)
	for _, m := range members {
		role := a.role(m, cast)
		if role != "" || m.ansibleHost == a.jump {
			taken, read = append(taken, m), append(read, m.merged)
		}
		if role == "" {
			continue
		}
		if role == inventory.RoleControlPlane && !slices.ContainsFunc(a.Hosts, func(l inventory.ListedHost) bool { return l.Role == role }) {
			a.kubespraySettings(m.merged)
		}
		listed := a.host(m, role)
		if listed.SSH.Bastion == nil && m.ansibleHost != a.jump {
			listed.SSH.Bastion = bastion
		}
		a.addMember(m, listed)
	}
	a.unused(read...)
	a.noteUnusedFiles(taken)
	a.noteOtherClusters(taken)
}

// kubesprayGroups are those that Kubespray's playbooks give to the hosts of other groups, in this order.
var kubesprayGroups = [][]string{
	{"kube_control_plane", "kube-master"}, {"kube_node", "kube-node"}, {"calico_rr", "calico-rr"},
	{"k8s_cluster", "kube_control_plane", "kube_node", "calico_rr"},
}

// addKubesprayGroups does as those playbooks do. Most of Kubespray's settings are in group_vars/k8s_cluster.
func (a *ansible) addKubesprayGroups() {
	for _, h := range a.hosts {
		for _, names := range kubesprayGroups {
			made, all := names[0], withAncestors(h.groups...)
			if slices.Contains(all, a.groups[made]) || !slices.ContainsFunc(all, func(g *group) bool { return slices.Contains(names[1:], g.name) }) {
				continue
			}
			if h.groups = append(h.groups, a.group(made)); a.complete {
				a.noteName(a.start(), "ansible-inventory left out the group_vars of the groups that Kubespray makes itself", made, "name the inventory's own file, or declare the groups in it")
			}
		}
	}
}

// addMember lists a host with its groups, the one of the highest precedence first.
func (a *ansible) addMember(m member, listed inventory.Host) {
	var names []string
	for _, g := range slices.Backward(m.all) {
		names = append(names, g.name)
	}
	if listed.Role == inventory.RoleControlPlane {
		listed.Taints = masterTaints(listed.Taints, m.in(isKubeNode))
	}
	a.add(m.place, listed, names...)
}

func (a *ansible) host(m member, role inventory.Role) inventory.Host {
	h, vars := m.ansibleHost, m.merged
	listed := inventory.Host{
		Name: h.name, Role: role, Address: a.addressOf(h, vars), SSH: a.loginOf(vars),
		InternalAddress: a.internalAddress(h, vars),
		Labels:          a.labels(vars.get("node_labels")), Taints: a.taints(vars.get("node_taints").elements()),
	}
	if access := vars.peek("access_ip"); access != nil && resolved(access, h, vars).plain() == cmp.Or(listed.InternalAddress, listed.Address) {
		access.used = true
	}
	if become := vars.peek("ansible_become"); become.isTrue() { // the default
		become.used = true
	}
	if connection := vars.get("ansible_connection"); !connection.isEmpty() && !slices.Contains([]string{"ssh", "smart", "paramiko", "paramiko_ssh"}, m.connection()) {
		a.noteName(connection.place, "ansible_connection is not carried over, so ha-install uses SSH for", h.name, hintRole)
	}
	listed.SSH.Bastion = a.jumpHost(vars.first("ansible_ssh_common_args", "ansible_ssh_extra_args"))
	return listed
}

// internalAddress reads ip, to which Kubespray binds. Without it, the other hosts connect to access_ip.
func (a *ansible) internalAddress(h *ansibleHost, vars *value) string {
	ip := vars.get("ip")
	own := resolved(ip, h, vars)
	switch {
	case defaultRoute.MatchString(own.plain()):
		a.noteName(ip.place, "ip is a fact that Ansible gathers, so the cluster uses the address of SSH for", h.name, "write the plain value")
	case own != ip && own.plain() == a.addressOf(h, vars) && !isIP(own.plain()): // as without ip, the name is resolved later
	case !own.isEmpty():
		return a.address(own, "the variable ip", isIP)
	}
	if access := withoutPrefix(resolved(vars.peek("access_ip"), h, vars)); isIP(access.plain()) {
		vars.get("access_ip")
		return access.text
	}
	return ""
}

var (
	reference    = regexp.MustCompile(`^\{\{\s*(\w+)\s*\}\}$`)
	defaultRoute = regexp.MustCompile(`^\{\{\s*ansible_(facts\W+)?default_ipv4\W+address['"\]\s]*\}\}$`)
)

// resolved follows a template that only names another variable of the host. It returns any other value as it is.
func resolved(v *value, h *ansibleHost, vars *value) *value {
	for range maxDepth { // variables may name each other
		m := reference.FindStringSubmatch(v.plain())
		switch {
		case m == nil:
			return v
		case vars.peek(m[1]) != nil:
			v = vars.get(m[1])
		case m[1] == "ansible_host" && vars.peek("ansible_ssh_host") != nil:
			v = vars.get("ansible_ssh_host")
		case m[1] == "ansible_host" || m[1] == "inventory_hostname":
			return &value{text: h.name, place: v.place}
		default:
			return v
		}
	}
	return v
}

// Where a variable has two names, Ansible prefers the older one with "ssh".
func (a *ansible) addressOf(h *ansibleHost, vars *value) string {
	if v := vars.first("ansible_ssh_host", "ansible_host"); !v.isEmpty() {
		return a.address(resolved(v, h, vars), "ansible_host", isAddress)
	}
	return a.address(&value{text: h.name, place: h.place}, "a host's name", isAddress)
}

func (a *ansible) loginOf(vars *value) inventory.SSH {
	return a.login(vars.first("ansible_ssh_user", "ansible_user"), vars.first("ansible_ssh_port", "ansible_port"),
		vars.first("ansible_ssh_private_key_file", "ansible_private_key_file"))
}

// bastionName is that of the group in which Kubespray looks for its jump host, and often of the host.
const bastionName = "bastion"

func (a *ansible) kubesprayBastion() *ansibleHost {
	if h := a.byName[bastionName]; h != nil && slices.ContainsFunc(h.groups, func(g *group) bool { return g.name == bastionName || g.name == "all" || g.name == "ungrouped" }) {
		return h
	}
	if g := a.groups[bastionName]; g != nil {
		if i := slices.IndexFunc(a.hosts, func(h *ansibleHost) bool { return slices.Contains(withAncestors(h.groups...), g) }); i >= 0 {
			return a.hosts[i]
		}
	}
	return nil
}

var proxyJump = regexp.MustCompile(`(?i)(?:-o\s*["']?ProxyJump[= ]["']?|-J\s*)(?:([\w.-]+)@)?([\w.-]+)(?::([0-9]{1,5}))?["']?(?:\s|$)`)

var proxyCommand = regexp.MustCompile(`(?i)-o\s*(?:ProxyCommand[= ](?:"([^"]*)"|'([^']*)')|"ProxyCommand[= ]([^"]*)"|'ProxyCommand[= ]([^']*)')`)

// jumpHost finds a single ProxyJump among the options of ssh, or a ProxyCommand that does the same.
func (a *ansible) jumpHost(options *value) (bastion *inventory.Bastion) {
	if options.isEmpty() {
		return nil
	}
	text, understood := options.plain(), ""
	if m := proxyCommand.FindStringSubmatch(text); m != nil {
		understood = m[0]
		jump, ok := sshjump.FromProxyCommand(strings.Join(m[1:], ""))
		if ok {
			bastion = &inventory.Bastion{User: jump.User, Address: jump.Host, Port: jump.Port}
		} else {
			a.note(options.place, "ha-install runs no ProxyCommand, so it is not carried over", "if it leads through a jump host, write that as ssh.bastion")
		}
	} else if m := proxyJump.FindStringSubmatch(text); m != nil {
		understood = m[0]
		port, _ := strconv.Atoi(m[3]) // 0 if there is none
		bastion = &inventory.Bastion{User: m[1], Address: m[2], Port: port}
	}
	if strings.TrimSpace(understood) != strings.TrimSpace(text) {
		a.note(options.place, "options of ssh other than one ProxyJump are not carried over", "put them in ~/.ssh/config")
	}
	return bastion
}

// kubespraySettings reads what the first master's variables say about the cluster.
func (a *ansible) kubespraySettings(vars *value) {
	a.setVersion(vars.get("kube_version"))
	a.setNetwork(vars.get("kube_pods_subnet"), vars.get("kube_service_addresses"), a.clusterDomain(vars))
	a.addSANs(vars.get("supplementary_addresses_in_ssl_keys"))
	a.addSANs(vars.get("apiserver_loadbalancer_domain_name")) // not the endpoint: the name may be only in the hosts' /etc/hosts
	a.setPlugin(vars.get("kube_network_plugin"), "cni", "custom_cni", "none")
	if a.network.CNI.Plugin == inventory.CNICilium {
		replaces := vars.peek("cilium_kube_proxy_replacement")
		if a.network.CNI.Cilium.KubeProxyReplacement = replaces.isTrue() || replaces.plain() == "strict"; a.network.CNI.WithoutKubeProxy() {
			replaces.used = true
		}
	}
	forAPI := vars.get("kube_vip_controlplane_enabled") // kube-vip may serve only Services
	if vars.get("kube_vip_enabled").isTrue() && (forAPI.isEmpty() || forAPI.isTrue()) {
		a.setEndpoint(vars.get("kube_vip_address"), nil, false)
	}
	if a.endpoint.Host == "" {
		a.setEndpoint(vars.get("loadbalancer_apiserver", "address"), vars.get("loadbalancer_apiserver", "port"), true)
	}
}

// clusterDomain returns dns_domain, which by default is a template for Kubespray's cluster_name.
func (a *ansible) clusterDomain(vars *value) *value {
	domain := vars.get("dns_domain")
	if domain == nil && vars.peek("kube_service_addresses") != nil || strings.Trim(domain.plain(), "{ }") == "cluster_name" {
		return vars.get("cluster_name")
	}
	return domain
}
