package sim

import (
	"net/netip"
	"strings"
)

// secondCard is the network in which every host also has an address, without the inventory's knowledge.
var secondCard = netip.MustParsePrefix("192.0.2.0/24")

// nodeIP is the internal address that the host's kubelet registers: that of a second card, if its flag names one.
func (h *Host) nodeIP() string {
	for flag := range strings.FieldsSeq(h.unit("kubelet.service").Flags) {
		value, is := strings.CutPrefix(flag, "--node-ip=")
		first, _, _ := strings.Cut(value, ",")
		if ip, err := netip.ParseAddr(first); is && err == nil && secondCard.Contains(ip) {
			return first
		}
	}
	return h.address
}
