package addresses

import (
	"context"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/step/hold"
	"github.com/ha-install/ha-install/templates"
)

// movedHost is what a host's own files say about its addresses.
type movedHost struct {
	inventory.Host
	name string     // that the files have; "" if none says
	runs netip.Addr // the address that its daemons are set up for
	// former are the addresses to replace: those in its files, and those that an interrupted run has recorded.
	former []netip.Addr
	kept   []netip.Addr // those of them that the host still has
	lacks  []netip.Addr // those of the inventory that it does not have
	stale  bool         // its files still have one of the former addresses
	held   bool
}

// due reports whether the host has moved, or was stopped by an interrupted run.
func (h movedHost) due() bool { return len(h.former) > 0 || h.held }

// serves reports whether a host that has yet to move may still work at its old address.
func (h movedHost) serves() bool {
	return !h.held && h.stale && (h.runs == h.IP() || slices.Contains(h.kept, h.runs))
}

// running returns the host with the address that identifies its member and its processes.
func (h movedHost) running() inventory.Host {
	h.InternalAddress = h.runs.String()
	return h.Host
}

var (
	// holders are the files that show a host's own addresses, the most telling one first.
	holders    = []string{layout.APIServerManifest, parked(layout.APIServerManifest), kubeletflags.File, templates.KeepalivedPath}
	ownAddress = regexp.MustCompile(`(?:--advertise-address=|--node-ip=|unicast_src_ip )([0-9a-fA-F.:,]+)`)
	routerName = regexp.MustCompile(`(?m)^ +router_id (\S+)$`)
)

func parked(manifest string) string { return path.Join(layout.ParkedManifestDir, path.Base(manifest)) }

func readHost(ctx context.Context, ih inventory.Host, h host.Reader, recorded []netip.Addr) (movedHost, error) {
	files, err := system.ReadAll(ctx, h, append([]string{certs.KubeletClient, gatekeeper.HoldFile(hold.Kubelet)}, holders...)...)
	if err != nil {
		return movedHost{}, err
	}
	m := hostOf(ih, files, recorded)
	for _, ip := range slices.Concat(m.former, ih.IPs()) {
		switch has, err := system.HoldsAddress(ctx, h, ip.String()); {
		case err != nil:
			return m, err
		case has && slices.Contains(m.former, ip):
			m.kept = append(m.kept, ip)
		case !has && !slices.Contains(m.former, ip):
			m.lacks = append(m.lacks, ip)
		}
	}
	return m, nil
}

func hostOf(ih inventory.Host, files map[string][]byte, recorded []netip.Addr) movedHost {
	m := movedHost{Host: ih, held: files[gatekeeper.HoldFile(hold.Kubelet)] != nil}
	if !hostfiles.HasHeader(files[templates.KeepalivedPath]) {
		delete(files, templates.KeepalivedPath)
	}
	if kubeletflags.NodeAddress(ih) != ih.IP() { // the flag is that of another network card
		delete(files, kubeletflags.File)
	}
	if chain, err := certutil.ParseCertsPEM(files[certs.KubeletClient]); err == nil {
		m.name = strings.TrimPrefix(chain[0].Subject.CommonName, "system:node:")
	} else if found := routerName.FindSubmatch(files[templates.KeepalivedPath]); found != nil {
		m.name = string(found[1])
	}
	var written []netip.Addr
	for _, file := range holders {
		for _, found := range ownAddress.FindAllSubmatch(files[file], -1) {
			for text := range strings.SplitSeq(string(found[1]), ",") {
				if ip, err := netip.ParseAddr(text); err == nil && !ip.IsUnspecified() {
					written = append(written, ip)
				}
			}
		}
	}
	m.runs = append(written, ih.IP())[0]
	for _, ip := range slices.Concat(written, recorded) {
		if to := m.successor(ip); to.IsValid() && to != ip && !slices.Contains(m.former, ip) {
			m.former, m.stale = append(m.former, ip), m.stale || slices.Contains(written, ip)
		}
	}
	return m
}

// successor returns the host's new address of the same family, if it has one.
func (h movedHost) successor(old netip.Addr) netip.Addr {
	for _, ip := range h.IPs() {
		if ip.Is4() == old.Is4() {
			return ip
		}
	}
	return netip.Addr{}
}

// The longest runs of the characters of an address. Letters and hyphens keep a DNS name from counting.
var ipv4Word, ipv6Word = regexp.MustCompile(`[-\w.]+`), regexp.MustCompile(`[-\w.:]+`)

// renumbered returns text with the host's new addresses in place of its former ones. It replaces no address of
// another host, so a second pass changes nothing, even if two hosts have exchanged theirs.
func (h movedHost) renumbered(text []byte) []byte {
	for _, words := range []*regexp.Regexp{ipv4Word, ipv6Word} {
		text = words.ReplaceAllFunc(text, func(word []byte) []byte {
			if ip, err := netip.ParseAddr(string(word)); err == nil && slices.Contains(h.former, ip) {
				return []byte(h.successor(ip).String())
			}
			return word
		})
	}
	return text
}

func texts(ips []netip.Addr) (all []string) {
	for _, ip := range ips {
		all = append(all, ip.String())
	}
	return all
}
