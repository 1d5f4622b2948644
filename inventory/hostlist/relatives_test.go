package hostlist

import "testing"

func TestAGroupOfNodesHidesNoOtherRole(t *testing.T) {
	for group, meaning := range map[string]string{
		"first_master": "masters", "control_plane_init": "masters", "master1": "masters", "primaryControlPlane": "masters",
		"edge_lb": "balancers", "etcd": "hosts that only run etcd",
	} {
		text := "[masters]\n" + hostA + "[" + group + "]\n" + hostB + "[nodes:children]\nmasters\n" + group + "\n"
		checkKinds(t, []kindOfFile{
			{group, text, nil, masterAWorkerB, "the group " + group + " may mean " + meaning + ": b"},
			{group + " among the workers", text + "[workers]\nb\n", nil, masterAWorkerB, "!may mean"},
		})
	}
}

func TestASingleOutputYieldsToAList(t *testing.T) {
	const first, two = `"192.0.2.11"`, `["192.0.2.11", "192.0.2.12"]`
	const both = "cp-192-0-2-11 control-plane 192.0.2.11; cp-192-0-2-12 control-plane 192.0.2.12"
	checkKinds(t, []kindOfFile{
		{"an address", outputs("control_plane_ip", first, "control_plane_ips", two), nil, both, "not carried over: control_plane_ip"},
		{"a shorter list", outputs("control_plane_ips", "["+first+"]", "master_ips", two), nil, both, "not carried over: control_plane_ips"},
		{"a private address", outputs("master_private_ip", first, "master_private_ips", two), nil, both, "not carried over: master_private_ip"},
		{"a public address", outputs("master_private_ips", two, "master_public_ip", `"203.0.113.1"`), nil, both, "not carried over: master_public_ip"},
		{"names for addresses", outputs("master_ip", first, "masters", `["a", "b"]`), nil, "a control-plane a; b control-plane b", "not carried over: master_ip"},
		{"a name", outputs("master_ips", two, "master_name", `"a"`, "master_names", `["a", "b"]`), nil, masterA + "; b control-plane 192.0.2.12", "master_name"},
		{"lists that differ", outputs("master_ips", two, "master_private_ips", `["10.0.0.11"]`), nil, "", "differ in their length"},
	})
}

func TestKubespraysAddresses(t *testing.T) {
	const internal = masterA + " 10.0.0.11"
	for _, r := range []struct{ variables, hosts, says string }{
		{"ansible_host=192.0.2.11 access_ip=10.0.0.11", internal, "!warning"},
		{"ansible_host=192.0.2.11 ip=10.0.0.11 access_ip=203.0.113.1", internal, "not carried over: access_ip"},
		{"ansible_host=192.0.2.11 ip='{{ ansible_host }}' access_ip='{{ip}}'", masterA, "!warning"},
		{"ansible_host=a.example.com ip='{{ ansible_host }}'", "a control-plane a.example.com", "!warning"},
		{"ansible_host=192.0.2.11 ip='{{ lan }}' lan=10.0.0.11", internal, "!warning"},
		{"ansible_host='{{ ip }}' ip=192.0.2.11", masterA, "!warning"},
		{"ansible_host='{{ inventory_hostname }}'", "a control-plane a", "!warning"},
		{"ansible_host=192.0.2.11 ip='{{ ansible_default_ipv4.address }}'", masterA, "ip is a fact that Ansible gathers"},
		{"ansible_host=192.0.2.11 access_ip='{{ unknown }}'", masterA, "not carried over: access_ip"},
		{"ansible_host=192.0.2.11 ip='{{ ansible_eth1.ipv4.address }}'", "", "the variable ip is a template"},
		{"ansible_host='{{ ip }}' ip='{{ ansible_host }}'", "", "is a template"},
	} {
		checkKinds(t, []kindOfFile{{r.variables, "[kube_control_plane]\na " + r.variables + "\n", nil, r.hosts, r.says}})
	}
}

func TestKubeOnesManifest(t *testing.T) {
	const head = "apiVersion: kubeone.k8c.io/v1beta2\nkind: KubeOneCluster\nname: shop\nversions: {kubernetes: 1.36.3}\n"
	const full = head + `apiEndpoint: {host: 192.0.2.10, port: 8443, alternativeNames: [api.example.com]}
clusterNetwork: {podSubnet: 10.25.0.0/16, cni: {cilium: {kubeProxyReplacement: strict}}}
cloudProvider: {cloudConfig: hush}
controlPlane:
  hosts:
    - {hostname: a, publicAddress: 192.0.2.11, privateAddress: 10.0.0.11, sshUsername: ops, bastion: 192.0.2.5, isLeader: true}
    - {hostname: b, privateAddress: 10.0.0.12, taints: []}
    - hostname: c
      publicAddress: 192.0.2.13
      taints: [{key: node-role.kubernetes.io/master, effect: NoSchedule}, {key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]
staticWorkers:
  hosts: [{publicAddress: 192.0.2.31, labels: {example.com/site: a}, taints: [{key: slow, value: "true", effect: NoExecute}]}]
dynamicWorkers: [{name: pool}]
`
	checkKinds(t, []kindOfFile{
		{"hosts", full, nil, masterA + " 10.0.0.11 via ops@192.0.2.5; b control-plane 10.0.0.12 []; " +
			"c control-plane 192.0.2.13 [{node-role.kubernetes.io/control-plane  NoSchedule}]; w-192-0-2-31 worker 192.0.2.31 [{slow true NoExecute}]",
			"name: shop|version: v1.36.3|port: 8443|api.example.com|podCIDR: 10.25.0.0/16|kubeProxyReplacement: true|example.com/site: a|user: root|" +
				"dynamicWorkers are not carried over|not carried over: cloudProvider\n|!hush"},
		{"hosts from Terraform", head, nil, "", "use the output of terraform output -json"},
	})
}
