package preflight

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/templates/timing"
)

// filesShown bounds the list in a finding; the count says how many there are.
const filesShown = 8

// otherInstallers leave iptables rules, mounts and units that only their own commands remove.
var otherInstallers = []struct{ name, dir, uninstall string }{
	{"k3s", "/var/lib/rancher/k3s/agent", "k3s-agent-uninstall.sh"},
	{"k3s", "/var/lib/rancher/k3s/server", "k3s-uninstall.sh"}, // a server has an agent too, so this comes later
	{"RKE2", "/var/lib/rancher/rke2", "rke2-uninstall.sh"},
	{"k0s", "/var/lib/k0s", "k0s reset"},
	{"MicroK8s", "/var/snap/microk8s", "snap remove microk8s"},
}

// decideForeignFiles refuses hosts with another cluster's files: kubeadm join
// uses a leftover admin.conf and then skips discovery and the CA pin, and etcd
// starts from what is in its directory.
func decideForeignFiles(s checkedHost) []verdict {
	var files []string
	for _, f := range s.facts.Files {
		if !harmless(f) {
			files = append(files, f)
		}
	}
	otherCA := s.facts.CA != "" && s.opt.CAFingerprint != "" && s.facts.CA != s.opt.CAFingerprint
	switch {
	case len(files) == 0 && s.facts.CA == "":
		if s.facts.Journal != "" && s.facts.Journal != s.cluster.Metadata.Name {
			return fail("/var/lib/ha-install/cluster.json says that the host belongs to the cluster "+s.facts.Journal,
				"a bare host, or one of "+s.cluster.Metadata.Name, "leave the host as it is while that cluster needs it. If that cluster is gone for good, reinstall the host")
		}
		return ok("none")
	case s.leftBehind():
		return warn("the worker missed a rotation of the CAs, so the cluster rejects its kubelet", "the cluster's current CA",
			"ha-install apply INVENTORY, which gives it new certificates")
	case s.ours():
		return ok("%s of this cluster", count(len(files), "file"))
	}
	what := "files of another cluster: "
	switch {
	case s.facts.Journal != "" && s.facts.Journal != s.cluster.Metadata.Name:
		what = "files of the cluster " + s.facts.Journal + ": "
	case otherCA:
		what = "files of a cluster with another CA (" + s.facts.CA[:12] + "): "
	}
	// A stopped cluster looks the same as an abandoned one.
	fix := "leave the host as it is while that cluster needs it. If that cluster is gone for good, reinstall the host or move these files aside"
	for _, d := range otherInstallers {
		if slices.ContainsFunc(files, func(f string) bool { return strings.HasPrefix(f, d.dir) }) {
			what, fix = "files of "+d.name+": ", "leave the host as it is while that cluster needs it. If it is gone for good, this deletes it with its data: "+d.uninstall
		}
	}
	if s.is(inventory.RoleLoadBalancer) && s.facts.Journal == "" {
		return warn(what+joinUpTo(files, filesShown), "a balancer without a control plane", fix)
	}
	return fail(what+joinUpTo(files, filesShown), "a bare host, or one of this cluster", fix)
}

// leaveRunning is the only advice for a host of somebody else's running cluster.
const leaveRunning = "a running cluster lives here; leave the host as it is, and check its address and metadata.name in the inventory"

// spareRunningClusters replaces all advice about hosts that run another cluster.
// Freeing their ports or renaming them would break it.
func spareRunningClusters(findings []Finding, all []checkedHost) {
	for _, s := range all {
		if !s.runsAnotherCluster() {
			continue
		}
		for i, f := range findings {
			if f.Host == s.host.Name && f.Severity != OK {
				findings[i].Fix = leaveRunning
			}
		}
	}
}

func (s checkedHost) runsAnotherCluster() bool {
	return decideForeignFiles(s)[0].Severity != OK && slices.ContainsFunc(s.facts.Listeners, func(l hostfacts.Listener) bool {
		return slices.Contains([]int{portAPI, portEtcdClient, portEtcdPeer, portKubelet}, l.Port)
	})
}

// checkBalancerOf leaves the keepalived of a node with a local balancer alone.
func checkBalancerOf(ctx context.Context, c *inventory.Cluster, ih inventory.Host, h hostfiles.Reader) []verdict {
	if c = c.BalancingOn(ih); !c.HasLocalBalancer(ih) {
		return checkBalancer(ctx, c.Balances(ih), h)
	}
	ctx, cancel := timing.WithTimeout(ctx, factsTimeout, timing.SurveyTrips)
	defer cancel()
	config, err := hostfiles.ReadHAProxy(ctx, h)
	if err != nil {
		return fail(brief(err), "a readable configuration of HAProxy", "check the file on the host, then run the same command again")
	}
	var out []verdict
	for _, conflict := range (hostfiles.Balancer{HAProxy: config}).Conflicts() {
		out = append(out, fail(conflict.What, "a file that serves only this cluster: with loadBalancer.mode local, ha-install replaces it on every node",
			"move what it serves to another host or into a pod; then, as root on the host: mv --backup=numbered "+config.Path+" "+config.Path+".old")...)
	}
	return out
}

// checkBalancer refuses to take over an HAProxy or keepalived that serves anything else.
// On a host that should not balance, it applies only while our keepalived is configured.
func checkBalancer(ctx context.Context, balances bool, h hostfiles.Reader) []verdict {
	ctx, cancel := timing.WithTimeout(ctx, factsTimeout, timing.SurveyTrips)
	defer cancel()
	b, err := hostfiles.ReadBalancer(ctx, h)
	if err != nil {
		return fail(brief(err), "a readable configuration of HAProxy and keepalived", "check the file on the host, then run the same command again")
	}
	if !balances && b.Keepalived.Owner != hostfiles.Us {
		return nil
	}
	var out []verdict
	for _, c := range b.Conflicts() {
		out = append(out, fail(c.What, "a file that serves only this cluster: ha-install replaces all of it", c.Fix)...)
	}
	return out
}

// harmless reports whether a package shipped the file or ha-install moved it aside.
func harmless(file string) bool {
	return strings.HasPrefix(path.Base(file), ".") || strings.Contains(file, ".ha-install-")
}

// foreign reports whether the host holds another cluster's files.
func (s checkedHost) foreign() bool {
	v := decideForeignFiles(s)
	return len(v) > 0 && v[0].Severity == Error
}

func decideRuntime(s checkedHost) []verdict {
	var others []string
	for _, socket := range s.facts.Runtimes {
		if strings.Contains(socket, "crio") || strings.Contains(socket, "cri-dockerd") {
			others = append(others, socket)
		}
	}
	if len(others) > 0 {
		return warn("listening: "+strings.Join(others, ", "), "containerd alone",
			"stop and disable it: two runtimes fight over /etc/cni/net.d and the pods' cgroups")
	}
	if n := s.facts.Containers; n > 0 && !s.ours() {
		return warn("Docker runs "+count(n, "container"), "a host that serves only this cluster",
			"nothing needed: they keep running. apply restarts containerd, and Docker shares the new one")
	}
	return ok("no other runtime")
}
