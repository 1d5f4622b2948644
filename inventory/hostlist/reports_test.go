package hostlist

import (
	"fmt"
	"strings"
	"testing"
)

func TestAProxyCommandThatForwardsIsABastion(t *testing.T) {
	with := func(options string) string {
		return "[masters]\n" + hostA + "[all:vars]\nansible_ssh_common_args=" + options + "\n"
	}
	checkKinds(t, []kindOfFile{
		{"double quotes", with(`'-o ProxyCommand="ssh -W %h:%p u@203.0.113.5"'`), nil, masterA + " via u@203.0.113.5", "!warning"},
		{"quotes around the option", with(`"-o 'ProxyCommand ssh -q -W %h:%p -p 2222 u@gate'"`), nil, masterA + " via u@gate", "port: 2222|!warning"},
		{"a further option", with(`'-o Compression=yes -o ProxyCommand="ssh -W %h:%p u@gate"'`), nil, masterA + " via u@gate", "put them in ~/.ssh/config"},
		{"another program", with(`'-o ProxyCommand="nc -x proxy %h %p"'`), nil, masterA, "ha-install runs no ProxyCommand|!put them in"},
	})
}

func TestKubeVIPForServicesIsNoEndpoint(t *testing.T) {
	const file = "[kube_control_plane]\n" + hostA + "[all:vars]\nkube_vip_enabled=true\nkube_vip_address=192.0.2.77\nkube_vip_controlplane_enabled="
	checkKinds(t, []kindOfFile{
		{"only for Services", file + "false\n", nil, masterA, "!192.0.2.77"},
		{"also for the API", file + "true\n", nil, masterA, "host: 192.0.2.77|!warning"},
	})
}

func TestTerraformsLooserOutputs(t *testing.T) {
	output := func(name, value string) string { return fmt.Sprintf(`%q: {"type": "any", "value": %s}`, name, value) }
	file := func(outputs ...string) string { return "{" + strings.Join(outputs, ",") + "}" }
	const byName = "k8s-master-1 control-plane 192.0.2.11; k8s-worker-1 worker 192.0.2.31"
	const nodes = `{"k8s-master-1": "192.0.2.11", "k8s-worker-1": "192.0.2.31"}`
	checkKinds(t, []kindOfFile{
		{"the keys give the roles", file(output("node_ips", nodes)), nil, byName, ""},
		{"also for machines", file(output("vm_ips", nodes)), nil, byName, ""},
		{"other spellings", file(output("node_ips", `{"prod-control-plane1": "192.0.2.11", "db": "192.0.2.31"}`)), nil,
			"prod-control-plane1 control-plane 192.0.2.11; db worker 192.0.2.31", ""},
		{"the output's own role wins", file(output("master_ips", `{"a": "192.0.2.11"}`), output("worker_ips", `{"cp-jobs": "192.0.2.31"}`)), nil,
			masterA + "; cp-jobs worker 192.0.2.31", ""},
		{"a list of objects", file(output("control_plane_info", `[{"name": "a", "ip": "192.0.2.11"}]`), output("worker_details", `[{"name": "b", "ip": "192.0.2.31"}]`)),
			nil, masterAWorkerB, ""},
		{"plain addresses come first", file(output("master_info", `[{"ip": "10.0.0.1"}, {"ip": "10.0.0.2"}]`), output("master_ips", `{"a": "192.0.2.11"}`)),
			nil, masterA, ""},
	})
}

func TestDeeplyNestedGroupsAreRefused(t *testing.T) {
	const groups = 20_000
	for name, nth := range map[string]func(int) int{"downwards": func(i int) int { return i }, "upwards": func(i int) int { return groups - 1 - i }} {
		var file strings.Builder
		for i := range groups {
			fmt.Fprintf(&file, "[g%d:children]\ng%d\n", nth(i), nth(i)+1)
		}
		fmt.Fprintf(&file, "[g%d]\n%s[masters]\na\n", groups, hostA)
		_, err := Parse(Source{Name: "f", Data: []byte(file.String())})
		if n := strings.Count(fmt.Sprint(err), "more than 200 groups"); n != 1 {
			t.Errorf("%s: %d refusals: %.300v", name, n, err)
		}
	}
}

func TestKubeadmsConfigurationNamesTheWayOn(t *testing.T) {
	_, err := Parse(Source{Name: "f", Data: []byte("# ours\napiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\n---\nkind: KubeletConfiguration\n")})
	checkSays(t, "kubeadm", fmt.Sprint(err), "f:2:1: this is a configuration of kubeadm|adopt|spec.kubeadm")
	if err := RefuseKubeadm("f", []byte("spec:\n  kubeadm:\n    clusterConfiguration:\n      apiVersion: kubeadm.k8s.io/v1beta4\n")); err != nil {
		t.Errorf("an inventory with kubeadm's settings: %v", err)
	}
}
