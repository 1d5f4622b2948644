package hostlist

import (
	"cmp"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/crypto/ssh"
)

// kindOfFile is a file with what it must give.
type kindOfFile struct {
	name, text string
	beside     map[string]string
	hosts      string // as summary spells them
	says       string // parts of the result, between "|"; with "!" in front, one must be absent
}

func summary(l *List) string {
	var hosts []string
	for _, h := range l.Hosts {
		line := strings.TrimSpace(fmt.Sprintf("%s %s %s %s", h.Name, h.Role, h.Address, h.InternalAddress))
		if h.Taints != nil {
			line += fmt.Sprint(" ", h.Taints)
		}
		if b := h.SSH.Bastion; b != nil {
			line += " via " + b.User + "@" + b.Address
		}
		hosts = append(hosts, line)
	}
	return strings.Join(hosts, "; ")
}

func checkKinds(t *testing.T, kinds []kindOfFile) {
	t.Helper()
	for _, k := range kinds {
		beside := fstest.MapFS{}
		for name, text := range k.beside {
			beside[name] = &fstest.MapFile{Data: []byte(text)}
		}
		s, hosts := Source{Name: "f", Data: []byte(k.text), Beside: beside}, ""
		if l, err := Parse(s); err == nil {
			hosts = summary(l)
		}
		got := everything(s)
		if hosts != k.hosts {
			t.Errorf("%s:\ngot  %s\nwant %s\n%s", k.name, hosts, k.hosts, got)
		}
		checkSays(t, k.name, got, k.says)
	}
}

func checkSays(t *testing.T, name, got, says string) {
	t.Helper()
	for part := range strings.SplitSeq(says, "|") {
		if text, absent := strings.CutPrefix(part, "!"); strings.Contains(got, text) == absent {
			t.Errorf("%s: want %q in\n%s", name, part, got)
		}
	}
}

const (
	hostA, hostB   = "a ansible_host=192.0.2.11\n", "b ansible_host=192.0.2.31\n"
	masterA        = "a control-plane 192.0.2.11"
	masterAWorkerB = masterA + "; b worker 192.0.2.31"
	bothTaints     = " [{node-role.kubernetes.io/control-plane  NoSchedule} {slow true PreferNoSchedule}]"
)

func TestKubespray(t *testing.T) {
	const masters, taint = "[kube_control_plane]\n" + hostA, "[all:vars]\nnode_taints=['slow=true:PreferNoSchedule']\n"
	settings := map[string]string{
		"group_vars/k8s_cluster/k8s-cluster.yml": "kube_version: 1.36.3\nkube_pods_subnet: 10.233.64.0/18\nkube_service_addresses: 10.233.0.0/18\n" +
			"kube_vip_enabled: true\nkube_vip_address: 192.0.2.10\nnode_labels: {example.com/site: a}\n",
	}
	const carried = "version: v1.36.3|podCIDR: 10.233.64.0/18|serviceCIDR: 10.233.0.0/18|host: 192.0.2.10|example.com/site: a|!warning"
	checkKinds(t, []kindOfFile{
		{"k8s_cluster is not declared", masters + "[kube_node]\n" + hostB, settings, masterAWorkerB, carried},
		{"the groups' old names", "[kube-master]\n" + hostA + "[kube-node]\n" + hostB, settings, masterAWorkerB, carried},
		{"not Kubespray", "[masters]\n" + hostA, settings, masterA, "from group_vars, because no host of the cluster uses them: k8s_cluster|!1.36.3"},
		{"files that no host uses", masters + "[db]\nc\n", map[string]string{
			"group_vars/all/a.yml": "", "group_vars/all.yml": "", "group_vars/db.yml": "", "group_vars/.keep": "", "host_vars/a.yml": "", "host_vars/z.yml": "",
		}, masterA, "group_vars, because no host of the cluster uses them: all.yml, db.yml\n|host_vars, because no host of the cluster uses them: z.yml\n"},
		{"variables that are lost", masters, map[string]string{"group_vars/all.yml": "ansible_port: 1\nansible_port: 2\n---\nansible_user: x\n", "host_vars/a": "ip=10.0.0.1\n"},
			masterA, "all.yml:2:1: warning: ansible_port is written twice|all.yml:4:1: warning: this document is not|host_vars/a:1:1: warning: this document is not"},
		{"Ansible's list lacks k8s_cluster", `{"_meta": {}, "kube_control_plane": {"hosts": ["a"]}}`, settings, "a control-plane a", "Kubespray makes itself: k8s_cluster"},
		{"a master's own taint", masters + taint, nil, masterA + bothTaints, ""},
		{"a master that runs pods", masters + "[kube_node]\na\n" + taint, nil, masterA + " [{slow true PreferNoSchedule}]", ""},
		{"a master that lists the usual taint", masters + "[all:vars]\nnode_taints=['node-role.kubernetes.io/control-plane:NoSchedule', 'slow=true:PreferNoSchedule']\n", nil, masterA + bothTaints, ""},
		{"Cilium", masters + "[all:vars]\nkube_network_plugin=cilium\ncilium_kube_proxy_replacement=true\napiserver_loadbalancer_domain_name=api.example.com\n", nil,
			masterA, "plugin: cilium|kubeProxyReplacement: true|certSANs: [api.example.com]|!warning"},
		{"Calico", masters + "[all:vars]\nkube_network_plugin=calico\n", nil, masterA, "f:4:1: warning: the pod network calico is not carried over, and the default is flannel"},
		{"no pod network", masters + "[all:vars]\nkube_network_plugin=cni\n", nil, masterA, "      plugin: none"},
		{"a bastion of another name", masters + "[bastion]\njump-1 ansible_host=192.0.2.5 ansible_user=jump\njump-2\n", nil, masterA + " via jump@192.0.2.5", "names a role: jump-2;"},
		{"a master is the bastion", masters + "[kube_node]\n" + hostB + "[bastion]\na\n", nil, masterAWorkerB + " via @192.0.2.11", "!warning"},
		{"a host called bastion that is none", masters + "[web]\nbastion\n", nil, masterA, "names a role: bastion;"},
		{"an address with its prefix", "[masters]\na ansible_host=192.0.2.11 ip=10.0.0.11/24\n", nil, masterA + " 10.0.0.11", ""},
	})
}

func TestAnsiblesRoles(t *testing.T) {
	two := func(masters, workers string) string {
		return "[" + masters + "]\n" + hostA + "[" + workers + "]\n" + hostB
	}
	const admin = "admin ansible_host=192.0.2.2 ansible_connection=local\n"
	checkKinds(t, []kindOfFile{
		{"k3s", two("server", "agent"), nil, masterAWorkerB, "!warning|!group:"},
		{"a prefix", two("k3s_master", "k3s_worker"), nil, masterAWorkerB, "!warning|!group:"},
		{"RKE2", two("rke2_servers", "RKE2-Agents"), nil, masterAWorkerB, "!warning"},
		{"control among nodes", two("control", "workers") + "[nodes:children]\ncontrol\nworkers\n", nil, masterAWorkerB, "the group control is ambiguous: a;"},
		{"servers and workers", two("servers", "workers"), nil, masterAWorkerB, "the group servers is ambiguous: a;"},
		{"servers beside masters", two("masters", "servers"), nil, masterA, "names a role: b; the name servers is ambiguous"},
		{"servers are all machines", two("servers", "workers") + "[servers]\nb\n", nil, "b worker 192.0.2.31", "names a role: a; the name servers is ambiguous|servers may mean masters: b"},
		{"control also works", two("control", "workers") + "a\n", nil, masterAWorkerB, "the group control is ambiguous: a;|masters and not as workers"},
		{"workers of another kind", two("masters", "celery_workers"), nil, masterA, "names a role: b; the name celery_workers is ambiguous"},
		{"two clusters", two("masters", "k3s_server"), nil, masterA + "; b control-plane 192.0.2.31", "k3s_server may be another cluster: b;"},
		{"two roles", two("masters", "workers") + "a\n[lb]\nb node_taints=a:NoSchedule\n", nil, masterA + "; b load-balancer 192.0.2.31",
			"masters and not as workers, because a host has one role: a|balancers and not as workers, because a host has one role: b|not Nodes: b"},
		{"a stated role", "a ansible_host=192.0.2.11 ha_install_role=server\nb ha_install_role=none\n", nil, masterA, "ha_install_role is none: b"},
		{"Ansible's own machine", "[controller]\n" + admin + "[masters]\n" + hostA, nil, masterA, "f:2:1: warning: left out, because ansible_connection=local marks the machine that runs Ansible: admin"},
		{"Ansible's own machine and k3s", "[control]\n" + admin + two("server", "agent"), nil, masterAWorkerB, "runs Ansible: admin"},
		{"localhost", "[masters]\nlocalhost ansible_connection=local\n" + hostA, nil, masterA, "runs Ansible: localhost"},
		{"Ansible runs on a master", "[controllers]\n" + admin + hostA, nil, "admin control-plane 192.0.2.2; " + masterA, "uses SSH for: admin"},
		{"a controller beside masters", two("masters", "controller"), nil, masterA + "; b control-plane 192.0.2.31", "the group controller is ambiguous: b;"},
		{"Windows", two("masters", "workers") + "[workers:vars]\nansible_connection=winrm\n", nil, masterA, "a Windows host: b"},
		{"a group twice", "masters:\n  hosts: {b: }\nmasters:\n  hosts: {a: }\n", nil, "a control-plane a", "f:3:1: warning: masters is written twice"},
		{"a group as a list", "masters:\n  hosts: {a: }\nworkers: [b]\n", nil, "a control-plane a", "f:3:1: warning: the content of the group workers is not carried over"},
		{"groups that are lost", "[masters]\n" + hostA + "[_x]\na\n[prod]\na\n", nil, masterA, "are not carried over: _x|every host are left out: prod"},
	})
}

// outputs writes names and values as terraform output -json does.
func outputs(pairs ...string) string {
	var lines []string
	for i := 0; i < len(pairs); i += 2 {
		lines = append(lines, fmt.Sprintf(`%q: {"sensitive": false, "value": %s}`, pairs[i], pairs[i+1]))
	}
	return "{" + strings.Join(lines, ",\n") + "}"
}

func TestTerraformsOutputs(t *testing.T) {
	const public, private = `["192.0.2.11"]`, `["10.0.0.11"]`
	const one, both = "cp-192-0-2-11 control-plane 192.0.2.11", "cp-10-0-0-11 control-plane 192.0.2.11 10.0.0.11"
	const workers = "; w-192-0-2-31 worker 192.0.2.31; w-192-0-2-32 worker 192.0.2.32"
	checkKinds(t, []kindOfFile{
		{"IDs", outputs("master_instances", `["i-0a1"]`, "master_ips", public, "master_private_ips", private), nil, both, "master_instances is not carried over"},
		{"UUIDs", outputs("master_private_ips", private, "masters", `["0b5d3a52-7c1e-4f0a-9d3e-2a6f1c8b7e90"]`), nil, "cp-10-0-0-11 control-plane 10.0.0.11", "masters is not carried over"},
		{"counts", outputs("load_balancers", "2", "master_ips", public, "worker_nodes", "2", "worker_private_ips", `["192.0.2.31", "192.0.2.32"]`), nil, one + workers, "worker_nodes is not carried over|host: #"},
		{"names", outputs("master_hosts", `["a"]`, "master_ips", public), nil, masterA, "!warning"},
		{"public last", outputs("master_ips", private, "master_public_ips", public), nil, both, "!not carried"},
		{"public first", outputs("master_floating_ips", public, "master_ips", private), nil, both, "!not carried"},
		{"public for some", outputs("master_ips", public, "worker_ips", `["192.0.2.31", "192.0.2.32"]`, "worker_public_ips", `["203.0.113.1"]`), nil, one + workers, "not carried over: worker_public_ips"},
		{"public in an object", outputs("masters", `[{"ip": "10.0.0.11", "public_ip": "192.0.2.11"}, {"ip": "10.0.0.12", "public_ip": ""}]`), nil, both + "; cp-10-0-0-12 control-plane 10.0.0.12", "!not carried"},
		{"a balancer and a VIP", outputs("lb_ip", `"192.0.2.5"`, "master_ips", public, "vip", `"192.0.2.10/24"`), nil, one, "host: 192.0.2.10|not carried over: lb_ip"},
		{"a prefix, and lines", outputs("master_ips", `["192.0.2.11/24"]`, "workers", `"192.0.2.31\n192.0.2.32"`), nil, one + workers, ""},
		{"lists in a list, and commas", outputs("master_ips", `[["192.0.2.11"]]`, "workers", `"192.0.2.31, 192.0.2.32"`), nil, one + workers, ""},
		{"causes", outputs("master_ips", `["192.0.2.0/24", "root@a", "a:22", ["192.0.2.1", "fe80::1"]]`), nil, "", "it is a network|includes a user|includes a port|several values"},
		{"k3s", outputs("agent_ips", `["192.0.2.31", "192.0.2.32"]`, "server_ips", public), nil, one + workers, "server_ips are taken as masters"},
		{"servers beside masters", outputs("master_ips", public, "server_ips", private), nil, one, "not carried over: server_ips"},
	})
}

func TestKubeOnesHostKeys(t *testing.T) {
	key, err := ssh.NewPublicKey(make(ed25519.PublicKey, ed25519.PublicKeySize))
	if err != nil {
		t.Fatal(err)
	}
	line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
	for _, form := range []string{strings.Fields(line)[1], line, base64.StdEncoding.EncodeToString([]byte(line))} {
		text := outputs("kubeone_hosts", `{"control_plane": {"hostnames": ["a"], "private_address": ["192.0.2.11"], "ssh_hosts_keys": ["`+form+`"]}}`)
		checkKinds(t, []kindOfFile{{form, text, nil, masterA, line + "|!warning"}})
	}
}

func TestK0sctl(t *testing.T) {
	host := func(more string) string {
		return "apiVersion: k0sctl.k0sproject.io/v1beta1\nspec:\n  hosts:\n    - {hostname: a, ssh: {address: 192.0.2.11}, role: controller+worker, " + more + "}\n"
	}
	checkKinds(t, []kindOfFile{
		{"--no-taints", host(`installFlags: [--no-taints]`), nil, masterA + " []", "!flag"},
		{"--no-taints=false", host(`installFlags: [--no-taints=false]`), nil, masterA, "!flag"},
		{"a master's own taint", host(`installFlags: ["--taints=slow=true:PreferNoSchedule"]`), nil, masterA + bothTaints, ""},
		{"flags in any items", host(`installFlags: [--enable-worker --no-taints, --labels, a=b, --token s3cr3t]`), nil, masterA + " []", "a: b|the flag --token of k0s|!s3cr3t"},
		{"no private address", host(""), nil, masterA, "f:4:1: warning: without privateAddress, the cluster uses the public address of: a"},
		{"a private address", host("privateAddress: 10.0.0.11"), nil, masterA + " 10.0.0.11", "!warning"},
		{"its own network", host("") + "  k0s: {config: {spec: {network: {provider: custom}}}}\n", nil, masterA, "      plugin: none"},
		{"two VIPs", host("") + "  k0s: {config: {spec: {network: {controlPlaneLoadBalancing: {enabled: true, keepalived: {vrrpInstances: [{virtualIPs: [192.0.2.1/24, 192.0.2.2/24]}]}}}}}}\n",
			nil, masterA, "host: 192.0.2.1\n|only the first of virtualIPs"},
	})
}

// workIn makes a directory with these files the working directory.
func workIn(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := cmp.Or(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPathsOfKeys(t *testing.T) {
	for _, r := range []struct{ existing, base, ofInit, ofHostsFrom string }{
		{"", ".", "keys/id", "keys/id"},
		{"keys/id", ".", "keys/id", "keys/id"},
		{"inventory/keys/id", ".", "inventory/keys/id", "inventory/keys/id"},
		{"keys/id inventory/keys/id", ".", "keys/id", "inventory/keys/id"},
		{"keys/id", "out", `"../keys/id"`, "keys/id"},
	} {
		files := map[string]string{"inventory/hosts.ini": "[masters]\na ansible_ssh_private_key_file=keys/id\n", "group_vars/all.yml": ""}
		for name := range strings.FieldsSeq(r.existing) {
			files[name] = ""
		}
		workIn(t, files)
		s, err := Open("inventory/hosts.ini", r.base)
		if err != nil {
			t.Fatal(err)
		}
		checkSays(t, r.existing, everything(s), "identityFiles: ["+r.ofInit+"]|group_vars is not read, because it is not beside")
		hosts, err := lister("cluster.yaml", new(List), false)("inventory/hosts.ini")
		if err != nil || hosts[0].SSH.IdentityFiles[0] != r.ofHostsFrom {
			t.Errorf("%s: hostsFrom gives %v, %v", r.existing, hosts, err)
		}
	}
}

func TestHostsFromSaysWhatItLeavesOut(t *testing.T) {
	const head = "apiVersion: ha-install.io/v1alpha1\nkind: Cluster\nmetadata: {name: demo}\nspec:\n  kubernetes: {version: v1.37.3}\n" +
		"  endpoint: {host: 192.0.2.10}\n  loadBalancer: {mode: external}\n  hostsFrom: hosts.ini\n"
	const masters = "[masters]\n" + hostA
	for _, r := range []struct{ name, list, more, says string }{
		{"a host, the bastion and the user", masters + "[gpu_workers]\n" + hostB + "[all:vars]\nansible_ssh_common_args='-o ProxyCommand=\"ssh jump@192.0.2.5 nc %h %p\"'\nansible_user=\"{{ admin }}\"\n", "",
			"hosts.ini:4:1: warning: left out|hosts.ini:6:1: warning: ha-install runs no ProxyCommand|hosts.ini:7:1: warning: the SSH user is a template"},
		{"settings", masters + "[all:vars]\nkube_version=1.37.3\nkube_pods_subnet=10.233.64.0/18\nkube_network_plugin=cilium\n", "",
			"f:8:14: warning: spec.hostsFrom: only hosts are read, and hosts.ini has other values for: spec.network.cni.plugin, spec.network.podCIDR;"},
		{"groups", masters + "[workers]\n" + hostB + "[gpu]\nb\n[ssd]\na\n", "  groups: [{name: ssd}]\n", "spec.groups lacks are not carried over: gpu;"},
		{"nothing", masters, "", "!hosts.ini|!hostsFrom"},
		{"servers are the only masters", "[server]\n" + hostA + "[agent]\n" + hostB, "", "hosts: a b."},
		{"servers beside the inventory's masters", "[servers]\n" + hostA + "[workers]\n" + hostB, "  hosts: [{name: c, address: 192.0.2.12, role: master}]\n", "hosts: c b.|names a role: a;"},
	} {
		workIn(t, map[string]string{"hosts.ini": r.list})
		c, warnings, err := ParseInventory("f", []byte(head+r.more))
		if err != nil {
			t.Fatalf("%s: %v", r.name, err)
		}
		got := fmt.Sprintln(warnings) + "hosts:"
		for _, h := range c.Spec.Hosts {
			got += " " + h.Name
		}
		checkSays(t, r.name, got+".", r.says)
	}
}
