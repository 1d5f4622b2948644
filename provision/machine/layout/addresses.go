package layout

import (
	"net"

	"github.com/ha-install/ha-install/inventory"
)

// APIPort is where every API server listens on its own host.
const APIPort = "6443"

// KubeletPort is where every kubelet answers its API server.
const KubeletPort = "10250"

// PeerURL returns a master's etcd peer URL, which identifies its member.
func PeerURL(ih inventory.Host) string {
	return "https://" + net.JoinHostPort(ih.IP().String(), "2380")
}

// EtcdArgument is the argument that identifies a master's etcd process.
func EtcdArgument(ih inventory.Host) string {
	return "--advertise-client-urls=https://" + net.JoinHostPort(ih.IP().String(), "2379")
}

// APIArgument is the argument that identifies a master's API server process.
func APIArgument(ih inventory.Host) string { return "--advertise-address=" + ih.IP().String() }

// LocalEtcd returns the "host:port" at which a master reaches its own member. kubeadm chooses the
// loopback address by the family of the master's address.
func LocalEtcd(family inventory.Family) string { return net.JoinHostPort(family.Loopback(), "2379") }
