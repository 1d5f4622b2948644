package kubeletflags

import (
	"context"
	"net/netip"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// NodeAddress returns the first address that the inventory gives a host's Node. That is the host's internal
// address, unless its kubeletArgs name another. It is unspecified or invalid if the kubelet may choose.
func NodeAddress(ih inventory.Host) (address netip.Addr) {
	for _, arg := range kubeadm.KubeletArgs(ih) {
		if strings.ReplaceAll(arg.Name, "_", "-") == nodeIP {
			address = firstAddress(arg.Value)
		}
	}
	return address
}

// HasInternalAddress reports whether the flags that kubeadm wrote on a node name its internal address.
func HasInternalAddress(ctx context.Context, h host.Reader, ih inventory.Host) (bool, error) {
	text, err := system.ReadOptional(ctx, h, File)
	values := parse(ih, string(text)).have.values(nodeIP)
	return len(values) == 1 && firstAddress(values[0]) == ih.IP(), err
}

func firstAddress(list string) netip.Addr {
	first, _, _ := strings.Cut(list, ",")
	address, _ := netip.ParseAddr(first) // the kubelet chooses one in place of an empty value
	return address
}
