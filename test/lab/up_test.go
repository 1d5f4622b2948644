package lab

import (
	"maps"
	"testing"
)

func TestMachineStates(t *testing.T) {
	const status = `1797894434,lb-1,metadata,provider,libvirt
1797894437,lb-1,provider-name,libvirt
1797894437,lb-1,state,running
1797894437,lb-1,state-human-short,running
1797894437,lb-2,state,not_created
1797894437,cp-1,state,shutoff
1797894437,,ui,info,Current machine states
`
	if got, want := machineStates(status), (map[string]State{"lb-1": StateRunning, "lb-2": StateAbsent, "cp-1": StateStopped}); !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestAContainerOfAnotherDirectoryIsNotOurs(t *testing.T) {
	const ours = "/src/ha-install/.lab/pre-start"
	for _, tt := range []struct {
		name, config string
		want         bool
	}{
		{"made here", "lxc.arch = amd64\nlxc.hook.pre-start=" + ours + " /src/ha-install/.lab/hosts/cp-1\n", true},
		{"made in a checkout that was moved", "lxc.hook.pre-start = /old" + ours + " /old/src/ha-install/.lab/hosts/cp-1\n", false},
		{"started from here after it was moved", "lxc.hook.pre-start=/old" + ours + " x\nlxc.hook.pre-start=" + ours + " x\n", false},
		{"without a hook", "lxc.arch = amd64\n", false},
		{"with an empty one", "lxc.hook.pre-start =\n", false},
	} {
		if got := onlyHook(tt.config, ours); got != tt.want {
			t.Errorf("%s: %t, want %t", tt.name, got, tt.want)
		}
	}
}
