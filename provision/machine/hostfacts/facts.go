// Package hostfacts reads in one round trip all that preflight wants to know of a host.
package hostfacts

import (
	"context"
	"embed"
	"net/netip"
	"strconv"
	"time"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/distribution"
)

//go:embed *.sh
var scripts embed.FS

var (
	nextBootFunctions = shell.Script(scripts, "hostfacts/next_boot.sh", nil)
	factsScript       = shell.Script(scripts, "hostfacts/facts.sh", shell.Values{"NEXT_BOOT": nextBootFunctions})
)

var nextBootScript = shell.Script(scripts, "hostfacts/next_boot_facts.sh", shell.Values{"NEXT_BOOT": nextBootFunctions})

// Question holds what the script cannot know.
type Question struct {
	EtcdDir    string
	Name       string // to resolve; may be ""
	ResolvConf string // the kubelet's; "" for kubeadm's choice
	Ports      []int  // whose listeners are wanted
}

// Read asks a host.
func Read(ctx context.Context, h host.Reader, q Question) (Facts, error) {
	argv := []string{"sh", "-c", factsScript, "ha-install-facts", q.EtcdDir, q.Name, q.ResolvConf}
	for _, p := range q.Ports {
		argv = append(argv, strconv.Itoa(p))
	}
	sent := time.Now()
	out, err := h.Query(ctx, argv...)
	if err != nil {
		return Facts{}, err
	}
	return Parse(out, sent, time.Now())
}

// ReadNextBoot returns only SwapAtBoot, DisabledModules, what concerns the name in /etc/hosts, and with ipv6 the lines of sysctl.d.
func ReadNextBoot(ctx context.Context, h host.Reader, name string, ipv6 bool) (Facts, error) {
	family := "ipv4"
	if ipv6 {
		family = "ipv6"
	}
	out, err := h.Query(ctx, "sh", "-c", nextBootScript, "ha-install-next-boot", name, family)
	if err != nil {
		return Facts{}, err
	}
	p, err := parseLines(out)
	return p.f, err
}

// Facts describes one host, as facts.sh reports it.
type Facts struct {
	Kernel, Machine, Hostname string // uname -s, -m, -n
	OS                        distribution.Release
	Cores                     int
	MemoryMB                  int64
	Systemd                   bool   // booted with systemd as process 1
	Container                 string // "lxc", "docker", ...; "" on a machine
	BootID, MachineID         string
	ProductUUID               string // "" where the firmware has none
	Swaps                     []string
	SwapAtBoot                []string // what turns swap on at the next boot
	SELinuxEnforcing          bool
	CgroupFS                  string // "cgroup2fs" for version 2
	CgroupControllers         []string
	Tools                     map[string]bool
	ReadOnly                  []string // paths on read-only mounts
	Sysctls                   map[string]string
	SysctlWritable            map[string]bool
	SysctlFiles               []Sysctl        // in the order in which they are loaded
	Modules                   map[string]bool // loaded, built in or loadable
	ModulesKnown              bool            // the kernel's module lists were readable
	KernelRelease             string          // uname -r
	KernelPackages            []string        // the installed RPMs kernel-core and kernel-modules-extra, with their releases
	Disks                     []Disk
	Addresses                 []Address
	MACs                      map[string]string // by interface
	MTUs                      map[string]int    // by interface
	NodeIP                    netip.Addr        // what the kubelet was joined with
	NodeIPv6                  netip.Addr        // the second address that it was joined with
	Advertised                []string          // interfaces that the kernel configures from IPv6 router advertisements
	IPv6SysctlFiles           []Sysctl          // lines that set IPv6's forwarding or disable_ipv6
	Listeners                 []Listener
	Files                     []string     // traces of a cluster
	CA                        string       // Fingerprint of /etc/kubernetes/pki/ca.crt
	Journal                   string       // cluster that our journal on the host names
	Runtimes                  []string     // sockets of container runtimes
	Containers                int          // that Docker runs
	PodRules                  []string     // pod networks that have left iptables chains
	AutoUpgrade, AutoReboot   bool         // the host upgrades its packages, and reboots, unattended
	Firewalls                 []string     // active ones
	CNIConfigs                []string     // paths
	ResolvConf                string       // the file that the kubelet gives to CoreDNS
	NameServers               []netip.Addr // in that file
	Resolved                  []netip.Addr
	ResolvedAsked             bool
	Routes                    []Address // destinations, without IPv4's default route
	Neighbours                []Neighbour
	DisabledModules           []DisabledModule
	VMXNet3                   []string      // interfaces with VMware's driver
	Services                  []string      // fapolicyd and nm-cloud-setup, where they are on
	FapolicydRules            []string      // those that allow a whole directory
	HostsRewritten            bool          // cloud-init writes /etc/hosts at each boot
	NameInHosts               bool          // the name asked for is in /etc/hosts, and not in cloud-init's template
	Nameless                  bool          // the host cannot resolve its own name
	Now                       time.Time     // the host's clock
	ClockOffset               time.Duration // host minus operator
	ClockError                time.Duration // the uncertainty of ClockOffset
}

// Sysctl is a line of a file in sysctl.d that sets ip_forward, or a key that the kernel lacks.
type Sysctl struct {
	File, Key, Value string
	Unknown          bool
}

// Disk is the file system that holds, or would hold, Path.
type Disk struct {
	Path, Mount        string
	SizeMB, AvailMB    int64
	Inodes, InodesFree int64 // both 0 on file systems without a fixed number
}

// Address is an address of an interface.
type Address struct {
	Interface string
	Prefix    netip.Prefix // the address itself with its prefix length
}

// Listener is a TCP port in use.
type Listener struct {
	Port    int
	Address netip.Addr
	Process string // name and pid, "" when not known
}

// Has reports whether the address is one of the host's own.
func (f Facts) Has(a netip.Addr) bool { return f.InterfaceOf(a) != "" }

// InterfaceOf names the interface that holds the address, or "".
func (f Facts) InterfaceOf(a netip.Addr) string {
	for _, own := range f.Addresses {
		if own.Prefix.Addr() == a {
			return own.Interface
		}
	}
	return ""
}
