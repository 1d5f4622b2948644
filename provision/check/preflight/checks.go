package preflight

import (
	"slices"

	"github.com/ha-install/ha-install/inventory"
)

// Names of the checks: what a report shows, and what the inventory's
// spec.preflight.ignoreErrors takes.
const (
	CheckConnection       = "Connection"
	CheckHostKey          = "HostKey"
	CheckLogin            = "Login"
	CheckSudo             = "Sudo"
	CheckFacts            = "Facts"
	CheckOS               = "OS"
	CheckArchitecture     = "Architecture"
	CheckSystemd          = "Systemd"
	CheckCores            = "Cores"
	CheckMemory           = "Memory"
	CheckReadOnlyRoot     = "ReadOnlyRoot"
	CheckTools            = "Tools"
	CheckSoftware         = "Software"
	CheckDisk             = "Disk"
	CheckInodes           = "Inodes"
	CheckSwap             = "Swap"
	CheckKernelModules    = "KernelModules"
	CheckIPForward        = "IPForward"
	CheckConntrack        = "Conntrack"
	CheckCgroups          = "Cgroups"
	CheckInternalAddress  = "InternalAddress"
	CheckVIPSubnet        = "VIPSubnet"
	CheckVirtualRouterID  = "VirtualRouterID"
	CheckPorts            = "Ports"
	CheckForeignFiles     = "ForeignFiles"
	CheckContainerRuntime = "ContainerRuntime"
	CheckFirewall         = "Firewall"
	CheckNameServers      = "NameServers"
	CheckNetworkPolicy    = "NetworkPolicy"
	CheckSELinux          = "SELinux"
	CheckTime             = "Time"
	CheckEndpointName     = "EndpointName"
	CheckHostname         = "Hostname"
	CheckMachineID        = "MachineID"
	CheckProductUUID      = "ProductUUID"
	CheckMACAddress       = "MACAddress"
	CheckClusterCA        = "ClusterCA"
	CheckClock            = "Clock"
	CheckTunnels          = "Tunnels"
	CheckReachability     = "Reachability"
	CheckPodNetwork       = "PodNetwork"
	CheckEndpoint         = "Endpoint"
	CheckFsync            = "Fsync"
	CheckLeftovers        = "Leftovers"
	CheckSysctlFiles      = "SysctlFiles"
	CheckUnattended       = "UnattendedUpgrades"
	CheckMTU              = "MTU"
	CheckOverlay          = "Overlay"
	CheckNetworkOverlap   = "NetworkOverlap"
	CheckHostServices     = "HostServices"
	checkRoundTrip        = "RoundTrip"
	checkIPv6             = "IPv6"
)

// unignorable lists the checks that a host must pass to be usable at all, and the
// checks that protect other clusters.
var unignorable = []string{CheckConnection, CheckHostKey, CheckLogin, CheckSudo, CheckFacts, CheckForeignFiles, CheckClusterCA}

// order is the order of a host's findings in a report.
var order = []string{
	CheckConnection, CheckHostKey, CheckLogin, CheckSudo, CheckFacts, CheckOS, CheckArchitecture, CheckSystemd, CheckCores, CheckMemory,
	CheckReadOnlyRoot, CheckTools, CheckSoftware, CheckDisk, CheckInodes, CheckFsync, CheckSwap, CheckKernelModules,
	CheckIPForward, CheckSysctlFiles, CheckConntrack, CheckCgroups, CheckInternalAddress, checkIPv6, CheckVIPSubnet, CheckVirtualRouterID, CheckPorts,
	CheckForeignFiles, CheckClusterCA, CheckContainerRuntime, CheckLeftovers, CheckUnattended, CheckFirewall, CheckSELinux, CheckHostServices, CheckTime,
	CheckClock, CheckHostname, CheckMachineID, CheckProductUUID, CheckMACAddress, CheckTunnels,
	CheckReachability, checkRoundTrip, CheckMTU, CheckOverlay, CheckPodNetwork, CheckNetworkOverlap, CheckNameServers, CheckNetworkPolicy, CheckEndpointName, CheckEndpoint,
}

// hostCheck decides on one host from its facts alone. No roles means all.
type hostCheck struct {
	name   string
	roles  []inventory.Role
	decide func(checkedHost) []verdict
}

var (
	masters = []inventory.Role{inventory.RoleControlPlane}
	nodes   = []inventory.Role{inventory.RoleControlPlane, inventory.RoleWorker}
)

var hostChecks = []hostCheck{
	{CheckOS, nil, decideOS},
	{CheckArchitecture, nil, decideArchitecture},
	{CheckSystemd, nil, decideSystemd},
	{CheckCores, masters, decideCores},
	{CheckMemory, masters, decideMemory},
	{CheckReadOnlyRoot, nil, decideReadOnlyRoot},
	{CheckTools, nil, decideTools},
	{CheckDisk, nil, decideDisk},
	{CheckInodes, nil, decideInodes},
	{CheckSwap, nodes, decideSwap},
	{CheckKernelModules, nodes, decideModules},
	{CheckPodNetwork, nodes, decideKernel},
	{CheckIPForward, nodes, decideIPForward},
	{CheckConntrack, nodes, decideConntrack},
	{CheckCgroups, nodes, decideCgroups},
	{CheckInternalAddress, nil, decideInternalAddress},
	{checkIPv6, nodes, decideIPv6},
	{CheckVIPSubnet, nil, decideVIPSubnet},
	{CheckPorts, nil, decidePorts},
	{CheckForeignFiles, nil, decideForeignFiles},
	{CheckContainerRuntime, nodes, decideRuntime},
	{CheckLeftovers, nodes, decideLeftovers},
	{CheckSysctlFiles, nodes, decideSysctlFiles},
	{CheckNameServers, nodes, decideNameServers},
	{CheckNetworkPolicy, nodes, decideNetworkPolicy},
	{CheckNetworkOverlap, nodes, decideOverlap},
	{CheckHostServices, nodes, decideHostServices},
	{CheckSELinux, nil, decideSELinux},
	{CheckTime, nil, decideTime},
	{CheckHostname, nil, decideHostname},
	{CheckEndpointName, nil, decideEndpointName},
}

// decideHost runs every check that applies to the host's role.
func decideHost(s checkedHost) []Finding {
	var findings []Finding
	for _, c := range hostChecks {
		if len(c.roles) > 0 && !slices.Contains(c.roles, s.host.Role) {
			continue
		}
		findings = append(findings, findingsFor(s.host.Name, c.name, c.decide(s))...)
	}
	return findings
}

func findingsFor(host, check string, verdicts []verdict) []Finding {
	var findings []Finding
	for _, v := range verdicts {
		findings = append(findings, Finding{Host: host, Check: check,
			Severity: v.Severity, Seen: v.Seen, Wanted: v.Wanted, Fix: v.Fix, packages: v.packages, optional: v.optional})
	}
	return findings
}
