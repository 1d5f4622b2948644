package hostlist

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// convert lists the hosts that have a role. It knows the variables of Ansible itself and of Kubespray.
func (a *ansible) convert() {
	bastion := a.kubesprayBastion()
	var read []*value
	var without []*ansibleHost
	for _, h := range a.hosts {
		groups := a.groupsOf(h)
		vars := a.variablesOf(h, groups)
		role := a.role(vars, groups)
		if role == "" {
			if h.name != bastionHost {
				without = append(without, h)
			}
			continue
		}
		if role == inventory.RoleControlPlane && !slices.ContainsFunc(a.Hosts, func(l inventory.ListedHost) bool { return l.Role == role }) {
			a.kubespraySettings(vars)
		}
		listed := a.host(h, role, vars)
		if listed.SSH.Bastion == nil {
			listed.SSH.Bastion = bastion
		}
		a.addMember(h, listed, groups)
		read = append(read, vars)
	}
	if len(without) > 0 {
		var names []string
		for _, h := range without {
			names = append(names, shown(h.name))
		}
		a.note(without[0].place, "left out, because none of their groups names a role: "+strings.Join(names, ", "),
			"ha-install runs etcd on the masters; to take a host, set its variable ha_install_role")
	}
	a.unused(read...)
}

// role returns the strongest role that a host's groups name, unless a variable decides.
func (a *ansible) role(vars *value, groups []*group) inventory.Role {
	if own := vars.get("ha_install_role"); own != nil {
		role := roleOf(words(own.plain()))
		if role == "" && own.plain() != "none" {
			a.fail(own.place, "ha_install_role is not known", "want one of control-plane, load-balancer, worker, none")
		}
		return role
	}
	for _, role := range []inventory.Role{inventory.RoleControlPlane, inventory.RoleWorker, inventory.RoleLoadBalancer} {
		// A group called nodes often has every machine, so a balancer's own group goes before it.
		names := func(g *group) bool {
			return roleOf(words(g.name)) == role && (role != inventory.RoleWorker || !slices.ContainsFunc(groups, isBalancers) || isKubeNode(g))
		}
		if slices.ContainsFunc(groups, names) {
			return role
		}
	}
	return ""
}

func isBalancers(g *group) bool { return roleOf(words(g.name)) == inventory.RoleLoadBalancer }

// isKubeNode reports whether g is Kubespray's group of the hosts that run pods.
func isKubeNode(g *group) bool { return usertext.Fold(g.name) == "kubenode" }

// structural are the groups of Ansible and Kubespray that are no pool of hosts.
var structural = []string{"all", "ungrouped", "etcd", "k8scluster", "calicorr", "k8s", "kubernetes", "cluster"}

// addMember lists a host with its groups, the one of the highest precedence first.
func (a *ansible) addMember(h *ansibleHost, listed inventory.Host, groups []*group) {
	var names []string
	for _, g := range slices.Backward(groups) {
		names = append(names, g.name)
	}
	if listed.Role == inventory.RoleControlPlane && listed.Taints == nil && slices.ContainsFunc(groups, isKubeNode) {
		listed.Taints = []inventory.Taint{} // Kubespray runs pods on such a master
	}
	a.add(h.place, listed, names...)
}

// isPool reports whether a group of another tool says more about its hosts than their role.
func isPool(name string) bool {
	return roleOf(words(name)) == "" && !slices.Contains(structural, usertext.Fold(name))
}

func (a *ansible) host(h *ansibleHost, role inventory.Role, vars *value) inventory.Host {
	listed := inventory.Host{
		Name: h.name, Role: role, Address: a.addressOf(h, vars), SSH: a.loginOf(vars),
		InternalAddress: a.address(vars.get("ip"), "the variable ip", isIP),
		Labels:          a.labels(vars.get("node_labels")), Taints: a.taints(vars.get("node_taints").elements()),
	}
	if access := vars.peek("access_ip"); access != nil && access.plain() == cmp.Or(listed.InternalAddress, listed.Address) {
		access.used = true
	}
	if become := vars.peek("ansible_become"); become.isTrue() { // the default
		become.used = true
	}
	if connection := vars.peek("ansible_connection"); slices.Contains([]string{"ssh", "smart", "paramiko"}, connection.plain()) {
		connection.used = true
	}
	listed.SSH.Bastion = a.jumpHost(vars.first("ansible_ssh_common_args", "ansible_ssh_extra_args"))
	return listed
}

// Where a variable has two names, Ansible prefers the older one with "ssh".
func (a *ansible) addressOf(h *ansibleHost, vars *value) string {
	if v := vars.first("ansible_ssh_host", "ansible_host"); !v.isEmpty() {
		return a.address(v, "ansible_host", isAddress)
	}
	return a.address(&value{text: h.name, place: h.place}, "a host's name", isAddress)
}

func (a *ansible) loginOf(vars *value) inventory.SSH {
	return a.login(vars.first("ansible_ssh_user", "ansible_user"), vars.first("ansible_ssh_port", "ansible_port"),
		vars.first("ansible_ssh_private_key_file", "ansible_private_key_file"))
}

// bastionHost is the name by which Kubespray knows its jump host.
const bastionHost = "bastion"

func (a *ansible) kubesprayBastion() *inventory.Bastion {
	h := a.byName[bastionHost]
	if h == nil || !slices.ContainsFunc(h.groups, func(g *group) bool { return g.name == bastionHost || g.name == "all" || g.name == "ungrouped" }) {
		return nil
	}
	vars := a.variablesOf(h, a.groupsOf(h))
	return a.bastion(&value{text: a.addressOf(h, vars), place: h.place}, a.loginOf(vars))
}

var proxyJump = regexp.MustCompile(`(?i)(?:-o\s*["']?ProxyJump[= ]["']?|-J\s*)(?:([\w.-]+)@)?([\w.-]+)(?::([0-9]{1,5}))?["']?(?:\s|$)`)

// jumpHost finds a single ProxyJump among the options of ssh.
func (a *ansible) jumpHost(options *value) *inventory.Bastion {
	if options.isEmpty() {
		return nil
	}
	m := proxyJump.FindStringSubmatch(options.plain())
	if m == nil || strings.TrimSpace(m[0]) != strings.TrimSpace(options.plain()) {
		a.note(options.place, "options of ssh other than one ProxyJump are not carried over", "put them in ~/.ssh/config")
	}
	if m == nil {
		return nil
	}
	port, _ := strconv.Atoi(m[3]) // 0 if there is none
	return &inventory.Bastion{User: m[1], Address: m[2], Port: port}
}

// kubespraySettings reads what the first master's variables say about the cluster.
func (a *ansible) kubespraySettings(vars *value) {
	a.setVersion(vars.get("kube_version"))
	a.setNetwork(vars.get("kube_pods_subnet"), vars.get("kube_service_addresses"), a.clusterDomain(vars))
	a.addSANs(vars.get("supplementary_addresses_in_ssl_keys"))
	if vars.get("kube_vip_enabled").isTrue() {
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
