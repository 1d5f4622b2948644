package kubeletflags

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

func TestWhichFlagsChange(t *testing.T) {
	const ip = "--node-ip=192.0.2.1"
	args := func(text string) (all []inventory.Arg) {
		for flag := range strings.FieldsSeq(text) {
			name, value, _ := strings.Cut(strings.TrimPrefix(flag, "--"), "=")
			all = append(all, inventory.Arg{Name: name, Value: value})
		}
		return all
	}
	for _, r := range []struct {
		name, have, given, pending, inventory string
		want                                  string // "" for no change
	}{
		{name: "kubeadm's own flags", have: "--hostname-override=w " + ip + " --register-with-taints=a:NoSchedule", given: ip},
		{name: "a flag that somebody added", have: ip + " --v 4", given: ip},
		{name: "an address that somebody changed", have: "--node-ip=192.0.2.9", given: ip},
		{name: "an adopted node without an address", have: ""},
		{name: "an adopted node's other spellings", have: "-v 4 --fail-swap-on", inventory: "--v=4 --fail-swap-on=true"},
		{name: "a new flag", have: ip + " --x 1", given: ip, inventory: "--v=2", want: ip + " --v=2 --x 1"},
		{name: "another value", have: ip + " --v=4", inventory: "--v=2", want: ip + " --v=2"},
		{name: "a repeated flag in another order", have: "--l=b --l=a", inventory: "--l=a --l=b"},
		{name: "a dropped flag", have: ip + " --v=2", given: ip + " --v=2", want: ip},
		{name: "a dropped address", have: "--node-ip=192.0.2.9", given: "--node-ip=192.0.2.9", want: ip},
		{name: "a dropped configuration", have: "--config-dir=/etc/ha-install-kubelet/abc " + ip, want: ip},
		{name: "somebody else's configuration", have: "--config-dir=/etc/kubelet.d " + ip, given: ip},
		{name: "written, but not restarted", have: ip + " --v=2", pending: "v", inventory: "--v=2", want: ip + " --v=2"},
		{name: "written, and then dropped", have: ip + " --v=2", given: ip, pending: "v", want: ip},
	} {
		file := func(flags string) string { return "# a comment\nKUBELET_KUBEADM_ARGS=\"" + flags + "\"\n" }
		s := parse(inventory.Host{InternalAddress: "192.0.2.1", KubeletArgs: args(r.inventory)}, file(r.have))
		s.given, s.pending = []flags{flagsOf(args(r.given))}, strings.Fields(r.pending)
		if changes := s.Changes(); (len(changes) > 0) != (r.want != "") {
			t.Errorf("%s: the changes are %q", r.name, changes)
		} else if got := s.rewritten(); r.want != "" && got != file(r.want) {
			t.Errorf("%s: got %s", r.name, got)
		}
	}
}
