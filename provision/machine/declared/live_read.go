package declared

import (
	"context"
	"encoding/hex"
	"errors"
	"math/bits"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// liveScript prints what pods need in a node's kernel and in /run.
var liveScript = shell.Script(scripts, "declared/live.sh", nil)

// Live is what liveScript has found.
type Live struct {
	Now, Booted time.Time // by the host's clock
	Running     int       // the sandboxes outside the host's network

	files, links sets.Set[string]
	routes       sets.Set[netip.Prefix]
	rules        map[family]*rules
	sandboxes    []Sandbox // only those that have a fault, host ports, or CoreDNS
	held, leaked []netip.Addr
	nameServers  []string // that a new pod would get
}

// family is "4" or "6".
type family string

func familyOf(a netip.Addr) family {
	if a.Is4() {
		return "4"
	}
	return "6"
}

// rules are the packet filter's entry points in one family.
type rules struct {
	listed    bool             // all chains could be read
	jumps     sets.Set[string] // "FORWARD KUBE-ROUTER-FORWARD"
	hostPorts sets.Set[string] // the IDs of the sandboxes that have rules
	nftables  string           // whether kube-proxy's own table is there: "yes", "no", or "" if that is not known
}

// Sandbox is the network of one running pod.
type Sandbox struct {
	ID, Network string // as containerd and its CNI configuration name them
	Pod         string // "namespace/name"
	Link        string // on the host's side
	Addresses   []netip.Addr
	Unreserved  []netip.Addr // those that host-local would give out again

	linkState   string // "up", "gone", or "down", which includes one that has left its bridge
	hostPorts   bool
	nameServers []string
}

// ReadLive asks a node in one query, which a look can answer.
func ReadLive(ctx context.Context, r host.Reader, c *inventory.Cluster) (Live, error) {
	network := "other"
	if cni := c.Spec.Network.CNI; cni.Managed() {
		network = string(cni.Plugin)
	}
	argv := []string{"sh", "-c", liveScript, "ha-install-pod-state", network}
	for _, f := range families(c) {
		argv = append(argv, string(f))
	}
	out, err := r.Query(ctx, argv...)
	if err != nil {
		return Live{}, err
	}
	return parseLive(string(out))
}

func families(c *inventory.Cluster) (all []family) {
	if c.Spec.Network.Family() != inventory.IPv6 {
		all = append(all, "4")
	}
	if c.Spec.Network.HasIPv6() {
		all = append(all, "6")
	}
	return all
}

var hostPortRule = regexp.MustCompile(`^-A CNI-HOSTPORT-DNAT .* id: \\"([0-9a-f]+)`)

func parseLive(out string) (Live, error) {
	l := Live{files: sets.New[string](), links: sets.New[string](), routes: sets.New[netip.Prefix](), rules: map[family]*rules{}}
	current := newRules()
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		switch {
		case len(f) == 1 && f[0] == "listed":
			current.listed = true
		case len(f) < 2:
		case f[0] == "family":
			current = newRules()
			l.rules[family(f[1])] = current
		case f[0] == "nftables":
			current.nftables = f[1]
		case f[0] == "-A":
			current.jumps.Insert(f[1] + " " + f[len(f)-1])
			if m := hostPortRule.FindStringSubmatch(line); m != nil {
				current.hostPorts.Insert(m[1])
			}
		default:
			l.add(f[0], f[1:])
		}
	}
	if l.Now.IsZero() { // it is the last line
		return Live{}, errors.New("the host's output is incomplete")
	}
	return l, nil
}

func newRules() *rules { return &rules{jumps: sets.New[string](), hostPorts: sets.New[string]()} }

func (l *Live) add(key string, f []string) {
	switch {
	case key == "file":
		l.files.Insert(f[0])
	case key == "link":
		l.links.Insert(f[0])
	case key == "nameserver":
		l.nameServers = append(l.nameServers, f[0])
	case key == "held":
		l.held = append(l.held, addressesIn(f[0])...)
	case key == "leaked":
		l.leaked = append(l.leaked, addressesIn(f[0])...)
	case key == "sandboxes":
		l.Running, _ = strconv.Atoi(f[0]) // 0 only makes us look closer
	case key == "route" && len(f) == 2:
		l.routes.Insert(parseRoute(f[0], f[1]))
	case key == "sandbox" && len(f) == 9:
		l.sandboxes = append(l.sandboxes, Sandbox{
			ID: f[0], Network: f[1], Pod: f[2], Link: f[3], linkState: f[4], hostPorts: f[5] != "-",
			Addresses: addressesIn(f[6]), Unreserved: addressesIn(f[7]), nameServers: listIn(f[8]),
		})
	case key == "clock" && len(f) == 2:
		now, err := strconv.ParseInt(f[0], 10, 64)
		uptime, failed := strconv.ParseInt(f[1], 10, 64)
		if err == nil && failed == nil {
			l.Now, l.Booted = time.Unix(now, 0), time.Unix(now-uptime, 0)
		}
	}
}

func listIn(field string) []string {
	return slices.DeleteFunc(strings.Split(field, ","), func(item string) bool { return item == "" || item == "-" })
}

func addressesIn(field string) (all []netip.Addr) {
	for _, item := range listIn(field) {
		if a, err := netip.ParseAddr(item); err == nil {
			all = append(all, a)
		}
	}
	return all
}

// parseRoute reads a destination of /proc/net/route, which is little-endian and has a mask, or of
// /proc/net/ipv6_route, which has a length. It returns the zero value for anything else.
func parseRoute(destination, size string) netip.Prefix {
	raw, err := hex.DecodeString(destination)
	n, failed := strconv.ParseUint(size, 16, 32)
	if err != nil || failed != nil {
		return netip.Prefix{}
	}
	length := int(n)
	if len(raw) == 4 {
		slices.Reverse(raw)
		length = bits.OnesCount64(n)
	}
	address, _ := netip.AddrFromSlice(raw) // an invalid one makes an invalid prefix
	return netip.PrefixFrom(address, length)
}
