package fault

import "testing"

func TestInContainer(t *testing.T) {
	for groups, want := range map[string]bool{
		"12:cpu,cpuacct:/lxc.payload.ha-lab-cp-1/kubelet\n0::/init.scope\n": true,
		"0::/lxc.payload.ha-lab-cp-1\n":                                     true,
		"0::/lxc.payload.ha-lab-cp-1-2/system.slice/etcd.service\n":         true, // restarted
		"0::/lxc.payload.ha-lab-cp-10\n":                                    false,
		"0::/lxc.monitor.ha-lab-cp-1\n":                                     false,
		"0::/lxc.payload.ha-lab-cp-1-spare\n":                               false,
		"0::/\n":                                                            false,
	} {
		if got := inContainer(groups, "ha-lab-cp-1"); got != want {
			t.Errorf("%q: %t, want %t", groups, got, want)
		}
	}
}
