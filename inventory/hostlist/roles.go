package hostlist

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// words splits a name such as k8s-controlPlane_ips into lower-case words.
func words(name string) []string {
	return strings.FieldsFunc(strings.ToLower(wordStart.ReplaceAllString(name, "${1}_$2")), func(r rune) bool { return strings.ContainsRune("_-. ", r) })
}

var wordStart = regexp.MustCompile(`([a-z])([A-Z])`)

var (
	// fillers are words that say nothing about a role.
	fillers = []string{"k8s", "kube", "kubernetes", "cluster", "node", "nodes", "host", "hosts", "vm", "vms", "instance", "instances", "server", "servers"}
	// distributions of Kubernetes put their names before a role.
	distributions = []string{"k3s", "k0s", "rke", "rke2", "microk8s", "kubeadm"}
)

var roleNames = map[string]inventory.Role{
	"controlplane": inventory.RoleControlPlane, "master": inventory.RoleControlPlane, "controller": inventory.RoleControlPlane, "cp": inventory.RoleControlPlane,
	"worker": inventory.RoleWorker, "agent": inventory.RoleWorker,
	"loadbalancer": inventory.RoleLoadBalancer, "lb": inventory.RoleLoadBalancer, "balancer": inventory.RoleLoadBalancer, "haproxy": inventory.RoleLoadBalancer,
}

func hasAny(words []string, among ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(among, word) })
}

// stem joins the words that tell something, in the singular.
func stem(words []string) string {
	telling := slices.DeleteFunc(slices.Clone(words), func(word string) bool { return slices.Contains(fillers, word) || slices.Contains(distributions, word) })
	return strings.TrimSuffix(strings.Join(telling, ""), "s")
}

// roleOf returns the role that the words of a name stand for, or "". Nodes without a further word are workers.
func roleOf(words []string) inventory.Role {
	switch {
	case mayBeMasters(words) && hasAny(words, distributions...):
		return inventory.RoleControlPlane
	case stem(words) == "" && hasAny(words, "node", "nodes"):
		return inventory.RoleWorker
	}
	return roleNames[stem(words)]
}

// roleInName returns the role that a word in a host's name stands for, or "": prod-master-1, control-plane2.
func roleInName(name string) inventory.Role {
	parts := words(name)
	for i := range parts {
		parts[i] = strings.TrimRight(parts[i], "0123456789")
	}
	for i := len(parts) - 1; i >= 0; i-- { // the last one wins: master-lb-1 is a balancer
		if role := cmp.Or(roleNames[parts[i]], roleNames[strings.Join(parts[max(i-1, 0):i+1], "")]); role != "" {
			return role
		}
	}
	return ""
}

// mayBeMasters reports whether a name is that of the masters in some files, and of other machines in others.
// Servers are the masters of k3s, or any machines. Control is the control plane, or the machine that runs Ansible.
func mayBeMasters(words []string) bool {
	return stem(words) == "control" || stem(words) == "" && hasAny(words, "server", "servers")
}

// statedRole reads a value that can only be a role, so that no name is ambiguous.
func statedRole(v *value) inventory.Role {
	if mayBeMasters(words(v.plain())) {
		return inventory.RoleControlPlane
	}
	return roleOf(words(v.plain()))
}

// masterTaints returns the taints of a master that has these of its own. In an inventory, a host's list
// replaces the control plane's taint. Other tools add to it.
func masterTaints(own []inventory.Taint, runsPods bool) []inventory.Taint {
	usual := inventory.Taint{Key: controlPlaneKey, Effect: "NoSchedule"}
	switch {
	case runsPods:
		return append([]inventory.Taint{}, own...)
	case len(own) == 0:
		return nil
	case slices.ContainsFunc(own, func(t inventory.Taint) bool { return t.Key == usual.Key && t.Effect == usual.Effect }):
		return own
	}
	return append([]inventory.Taint{usual}, own...)
}

// controlPlaneKey is the key of a master's label, and of its taint.
const controlPlaneKey = "node-role.kubernetes.io/control-plane"
