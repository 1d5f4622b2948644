// Package linkprobe finds out which kinds of packets a network loses between hosts. Each host
// sends to the others and reports what it hears. No port needs to be free, and nothing is changed.
package linkprobe

import (
	"bytes"
	"context"
	"crypto/rand"
	_ "embed"
	"encoding/hex"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// Script sends and listens on one host.
//
//go:embed probe.pl
var Script string

// Link is one direction between two hosts. The other direction must be probed with it.
type Link struct {
	From, To    string
	Address     netip.Addr // of To
	Source      netip.Addr // of From; only for IPv6, where a host has many
	MTU         int        // the smaller of the two hosts'
	OverlayPort int        // 0 for none
	VIP         netip.Addr // if set, From also sends with this source address
}

// Kind is a kind of packet. All but Overlay are ICMP echo requests.
type Kind string

// The kinds. The script knows their values.
const (
	Small      Kind = "small"
	Full       Kind = "full"
	Fragmented Kind = "fragmented"
	Overlay    Kind = "udp"
	FromVIP    Kind = "vip"
)

// Loss is a kind of packet that never arrived.
type Loss struct {
	Link
	Kind Kind
}

const (
	// patience is how long a host waits for missing packets. It covers the time between the hosts' starts.
	patience       = 2 * time.Second
	smallSize      = 64
	fragmentedSize = 2048
)

// Run probes the links, and those that lose something once more. All must be of one family. An IPv4
// network that drops all ICMP shows only its losses of Overlay. IPv6 needs ICMP, so there Small is a loss too.
func Run(ctx context.Context, hosts map[string]host.Reader, links []Link) ([]Loss, error) {
	wait, began := waitFor(ctx, links), time.Now()
	losses, err := round(ctx, hosts, links, wait)
	if err != nil {
		return nil, err
	}
	// A busy host may have started when the others were done. Its silence then says nothing about its links.
	if late := time.Since(began) - wait; late > wait/2 {
		return round(ctx, hosts, links, wait+2*late)
	}
	if len(losses) == 0 {
		return nil, nil
	}
	lossy := slices.DeleteFunc(slices.Clone(links), func(l Link) bool {
		return !slices.ContainsFunc(losses, func(lost Loss) bool {
			return lost.From == l.From && lost.To == l.To || lost.From == l.To && lost.To == l.From
		})
	})
	return round(ctx, hosts, lossy, waitFor(ctx, lossy))
}

func waitFor(ctx context.Context, links []Link) time.Duration {
	senders := map[string]bool{}
	for _, l := range links {
		senders[l.From] = true
	}
	return timing.LinkOf(ctx).Allow(timing.ForHosts(patience, len(senders)), timing.RequestTrips) // one host may have to start a shell
}

func round(ctx context.Context, hosts map[string]host.Reader, links []Link, wait time.Duration) ([]Loss, error) {
	var packets []Loss // the index is the packet's ID
	orders := map[string][]string{}
	sources := map[string]netip.Addr{}
	for _, l := range links {
		sources[l.From] = l.Source
		for _, p := range l.packets() {
			id := len(packets)
			packets = append(packets, Loss{l, p.kind})
			orders[l.From] = append(orders[l.From], fmt.Sprintf("%d,%s,%s,%d,%s", id, p.kind, l.Address, p.size, p.detail))
			orders[l.To] = append(orders[l.To], strconv.Itoa(id))
		}
	}
	heard, err := exchange(ctx, hosts, orders, sources, wait)
	if err != nil {
		return nil, err
	}
	var losses []Loss
	carriesICMP := false
	for id, p := range packets {
		switch arrived := heard[strconv.Itoa(id)]; {
		case p.Kind == Small: // each link's first
			if carriesICMP = arrived; !arrived && p.Address.Is6() {
				losses = append(losses, p)
			}
		case !arrived && (carriesICMP || p.Kind == Overlay):
			losses = append(losses, p)
		}
	}
	return losses, nil
}

type packet struct {
	kind   Kind
	size   int    // with the IP header
	detail string // a port or a source address
}

func (l Link) packets() []packet {
	all := []packet{{Small, smallSize, ""}, {Full, min(l.MTU, 1<<16-1), ""}}
	if l.MTU < fragmentedSize {
		all = append(all, packet{Fragmented, fragmentedSize, ""})
	}
	if l.OverlayPort != 0 {
		all = append(all, packet{Overlay, smallSize, strconv.Itoa(l.OverlayPort)})
	}
	if l.VIP.IsValid() {
		all = append(all, packet{FromVIP, smallSize, l.VIP.String()})
	}
	return all
}

// exchange runs the script on all hosts at once, and returns the IDs that were heard.
func exchange(ctx context.Context, hosts map[string]host.Reader, orders map[string][]string, sources map[string]netip.Addr, wait time.Duration) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*wait)
	defer cancel()
	token := make([]byte, 4) // tells this round's packets from all others
	rand.Read(token)
	outputs, err := parallel.Try(parallel.All, slices.Sorted(maps.Keys(orders)), func(name string) ([]byte, error) {
		argv := []string{"perl", "-e", Script, hex.EncodeToString(token), fmt.Sprint(wait.Seconds()), strings.Join(orders[name], " ")}
		if sources[name].Is6() {
			argv = append(argv, sources[name].String())
		}
		return hosts[name].Query(ctx, argv...)
	})
	heard := map[string]bool{}
	for _, id := range bytes.Fields(bytes.Join(outputs, []byte(" "))) {
		heard[string(id)] = true
	}
	return heard, err
}
