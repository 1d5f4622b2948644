package declared

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ha-install/ha-install/inventory"
)

func recorded(t *testing.T) string {
	t.Helper()
	out, err := os.ReadFile("testdata/live-flannel.txt") // from a worker of the lab
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func leaks(n int) (lines string) {
	for i := range n {
		lines += fmt.Sprintf("leaked 10.244.3.%d\n", 3+i+min(1, i/2)) // a pod has .5
	}
	return lines
}

func TestGapsOfALiveNode(t *testing.T) {
	const services = `-A PREROUTING -m comment --comment "kubernetes service portals" -j KUBE-SERVICES` + "\n"
	const server = "nameserver 198.51.100.1\n"
	nftables := func(w *Wanted) { w.Nftables = true }
	for _, row := range []struct {
		name, old, new string
		edit           func(*Wanted)
		want           string // the items, each with "?" if it is harmless
	}{
		{name: "a healthy node"},
		{"a route is lost", "route 0001F40A 00FFFFFF\n", "", nil, "other nodes"},
		{"that peer is down", "route 0001F40A 00FFFFFF\n", "", func(w *Wanted) { clear(w.Peers) }, ""},
		{"the peer has a family that this node lacks", "", "", func(w *Wanted) { w.Peers[netip.MustParsePrefix("fd00:1::/64")] = "cp-2" }, ""},
		{"the tunnel is down", "link flannel.1\n", "", nil, "flannel.1"},
		{"flannel has not started yet", "link flannel.1\n", "", func(w *Wanted) { w.Owners.Delete(Agent) }, ""},
		{"the subnet's file is gone", "file /run/flannel/subnet.env\n", "", nil, "/run/flannel/subnet.env"},
		{"the bridge has lost its address", "route 0003F40A 00FFFFFF\n", "", nil, "cni0"},
		{"a pod has left the bridge", " up - ", " down - ", nil, "cni0"},
		{"a pod's link is gone", " up - ", " gone - ", nil, "veth"},
		{"that pod is in another network", "cbr0 kube-system/coredns-local-s8cqc vethc2a8f48f up", "multus a/b vethc2a8f48f gone", nil, ""},
		{"an address is not reserved", "10.244.3.2, - ", "10.244.3.2, 10.244.3.2, ", nil, "unreserved"},
		{"pods that start look like leaks", "sandboxes", leaks(63) + "sandboxes", nil, ""},
		{"more than a quarter has leaked", "sandboxes", leaks(64) + "sandboxes", nil, "leaked?"},
		{"one address is left", "sandboxes", leaks(250) + "sandboxes", nil, "leaked?"},
		{"none is left", "sandboxes", leaks(251) + "sandboxes", nil, "leaked"},
		{"a host port has no rule", `id: \"0`, `id: \"8`, nil, "CNI-HOSTPORT-DNAT"},
		{"the rules of Services are gone", services, "", nil, "KUBE-SERVICES"},
		{"the host cannot read those of nftables", services, "", nftables, ""},
		{"nftables has them", services, "nftables yes\n", nil, ""},
		{"nftables has lost them", services, "nftables no\n", nftables, "KUBE-SERVICES"},
		{"the rules of policies are gone", "-j KUBE-ROUTER-FORWARD", "-j OTHER", nil, "KUBE-ROUTER-FORWARD"},
		{"the cluster has no such pod", "-j KUBE-ROUTER-FORWARD", "-j OTHER", func(w *Wanted) { w.Owners.Delete(Firewall) }, ""},
		{"flannel's rules are gone", "-j FLANNEL-POSTRTG", "-j OTHER", nil, "FLANNEL-POSTRTG"},
		{"the rules could not be listed", "family 4\n", "family 4\nfamily none\n", nil, ""},
		{"another name server", server, "nameserver 198.51.100.11\n", nil, "CoreDNS?"},
		{"a further name server", server, "nameserver 198.51.100.11\n" + server, nil, "CoreDNS?"},
		{"the same one twice", server, server + server, nil, ""},
		{"a new pod would ask itself", server, "nameserver 127.0.0.53\n", nil, ""},
		{"no name server", server, "", nil, ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			if !strings.Contains(recorded(t), row.old) {
				t.Fatalf("the recording lacks %q", row.old)
			}
			l, err := parseLive(strings.Replace(recorded(t), row.old, row.new, 1))
			if err != nil {
				t.Fatal(err)
			}
			w := Wanted{
				Owners: sets.New(Agent, Proxy, Firewall, DNS), Subnets: []netip.Prefix{netip.MustParsePrefix("10.244.3.0/24")},
				Peers: map[netip.Prefix]string{netip.MustParsePrefix("10.244.1.0/24"): "cp-2"},
			}
			if row.edit != nil {
				row.edit(&w)
			}
			var c inventory.Cluster
			c.Spec.Network.PodCIDR, c.Spec.Network.CNI.Plugin = "10.244.0.0/16", inventory.CNIFlannel
			var got []string
			for _, g := range l.Gaps(&c, w) {
				got = append(got, g.Name+map[bool]string{true: "?"}[g.Harmless])
			}
			if strings.Join(got, ", ") != row.want {
				t.Errorf("gaps %q, want %q", got, row.want)
			}
		})
	}
}

func TestRoutesAreReadAsTheKernelPrintsThem(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 1000 {
		raw := make([]byte, []int{4, 16}[i%2])
		for j := range raw {
			raw[j] = byte(random.UintN(256))
		}
		address, _ := netip.AddrFromSlice(raw)
		want := netip.PrefixFrom(address, random.IntN(address.BitLen()+1))
		size := fmt.Sprintf("%02x", want.Bits())
		if address.Is4() {
			slices.Reverse(raw)
			mask := ^uint32(0) << (32 - want.Bits())
			size = fmt.Sprintf("%X", []byte{byte(mask), byte(mask >> 8), byte(mask >> 16), byte(mask >> 24)})
		}
		if got := parseRoute(fmt.Sprintf("%X", raw), size); got != want {
			t.Fatalf("%X %s: got %s, want %s", raw, size, got, want)
		}
	}
}

// What a cut leaves out would otherwise count as gone.
func TestOutputThatIsCutShortIsAnError(t *testing.T) {
	out := recorded(t)
	for end := range strings.LastIndex(out, " ") {
		if _, err := parseLive(out[:end]); err == nil {
			t.Fatalf("no error for the first %d bytes", end)
		}
	}
}
