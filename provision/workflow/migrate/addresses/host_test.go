package addresses

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/templates"
)

func TestHostOf(t *testing.T) {
	ih := inventory.Host{Name: "cp-1", InternalAddress: "10.1.0.1", IPv6Address: "fd01::1"}
	for _, row := range []struct {
		says, manifest, flags, recorded, want string
	}{
		{"nothing has moved", "10.1.0.1", "10.1.0.1,fd01::1", "", "10.1.0.1 [] false"},
		{"both families have", "10.0.0.1", "10.0.0.1,fd00::1", "", "10.0.0.1 [10.0.0.1 fd00::1] true"},
		{"only IPv6 has", "10.1.0.1", "10.1.0.1,fd00::1", "", "10.1.0.1 [fd00::1] true"},
		{"a run was killed between two files", "10.1.0.1", "10.0.0.1", "10.0.0.1", "10.1.0.1 [10.0.0.1] true"},
		{"or after them", "10.1.0.1", "10.1.0.1", "10.0.0.1", "10.1.0.1 [10.0.0.1] false"},
		{"and the host has moved again since", "10.2.0.1", "10.0.0.1", "10.0.0.1", "10.2.0.1 [10.2.0.1 10.0.0.1] true"},
		{"or has moved back", "10.2.0.1", "10.1.0.1", "10.1.0.1", "10.2.0.1 [10.2.0.1] true"},
		{"a kubelet that chooses its own address has none to replace", "10.1.0.1", "0.0.0.0", "", "10.1.0.1 [] false"},
	} {
		var recorded []netip.Addr
		if row.recorded != "" {
			recorded = append(recorded, netip.MustParseAddr(row.recorded))
		}
		h := hostOf(ih, map[string][]byte{
			layout.APIServerManifest: []byte("    - --advertise-address=" + row.manifest + "\n"),
			kubeletflags.File:        []byte(`KUBELET_KUBEADM_ARGS="--node-ip=` + row.flags + `"`),
			templates.KeepalivedPath: []byte("# somebody else's\nunicast_src_ip 10.9.9.9\n"),
		}, recorded)
		if got := fmt.Sprint(h.runs, h.former, h.stale); got != row.want {
			t.Errorf("%s: got %s, want %s", row.says, got, row.want)
		}
	}
}

// In each form, the address is replaced, and nothing that only contains its text.
func TestRenumberedReplacesWholeAddresses(t *testing.T) {
	random := rand.New(rand.NewPCG(80, 1))
	for range 500 {
		old, next := fmt.Sprintf("10.0.%d.%d", random.IntN(256), 1+random.IntN(24)), fmt.Sprint("10.1.0.", 1+random.IntN(254))
		if random.IntN(2) == 0 {
			old, next = fmt.Sprintf("fd0::%x", 1+random.IntN(999)), fmt.Sprintf("fd1::%x", 1+random.IntN(999))
		}
		text := func(ip string) string {
			return fmt.Sprintf("- --advertise-address=%[1]s\nhost: %[1]s\n\"--node-ip=%[1]s,%[1]s\" cp=https://%[2]s,%[3]s0 1%[3]s %[3]s.nip.io ip-%[3]s\n", ip, net.JoinHostPort(ip, "2380"), old)
		}
		h := movedHost{Host: inventory.Host{InternalAddress: next}, former: []netip.Addr{netip.MustParseAddr(old)}}
		if got := h.renumbered([]byte(text(old))); string(got) != text(next) || string(h.renumbered(got)) != text(next) {
			t.Fatalf("from %s to %s:\n%s", old, next, got)
		}
	}
}
