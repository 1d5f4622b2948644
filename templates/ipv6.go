package templates

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
)

const (
	ipv6Forwarding = "net.ipv6.conf.all.forwarding = 1"
	// VXLANOverIPv6 is what the tunnel adds to a packet. flannel allows only for the 50 bytes of IPv4.
	VXLANOverIPv6 = 70
)

// IPv6Links is what the files of a node with IPv6 depend on, beside the inventory.
type IPv6Links struct {
	MTU        int      // of the interface with the node's addresses; 0 if it is not known
	Advertised []string // interfaces that the kernel configures from router advertisements
}

// Fit returns a node's files, adapted to its links.
func (l IPv6Links) Fit(cni inventory.CNI, files []File) []File {
	files = slices.Clone(files)
	for i, f := range files {
		switch {
		case f.Path == SysctlPath:
			files[i].Content = bytes.Replace(f.Content, []byte(ipv6Forwarding), append(l.keepAdvertisements(), ipv6Forwarding...), 1)
		case f.Path == FlannelConflistPath && cni.OverlayPort() != 0 && l.MTU > 0:
			const delegate = `"delegate": {`
			files[i].Content = bytes.Replace(f.Content, []byte(delegate), fmt.Appendf(nil, "%s\n        \"mtu\": %d,", delegate, l.MTU-VXLANOverIPv6), 1)
		}
	}
	return files
}

// keepAdvertisements must precede forwarding, which deletes the advertised routes of every interface
// whose accept_ra is not 2. Slashes allow for names such as eth0.100.
func (l IPv6Links) keepAdvertisements() (lines []byte) {
	for _, name := range slices.Sorted(slices.Values(l.Advertised)) {
		lines = fmt.Appendf(lines, "-net/ipv6/conf/%s/accept_ra = 2\n", name)
	}
	return lines
}
