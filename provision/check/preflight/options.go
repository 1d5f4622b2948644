package preflight

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// Options holds the inputs that do not come from the hosts.
type Options struct {
	// ConnectErrors are the hosts that could not be reached, each with its
	// reason; they are errors of the report.
	ConnectErrors map[string]error
	// Architectures are the bundle's, as Go names them; empty when any will do.
	Architectures []string
	// Packages means that system packages are installed. Distributions lists what
	// they are built for ("debian 12"); empty means any.
	Packages      bool
	Distributions []string
	// Software checks a host's preinstalled software; nil when a bundle is used.
	Software func(context.Context, inventory.Host, host.Reader) error
	// CAFingerprint is the Fingerprint of the cluster's CA, "" when there is
	// none yet. A host that holds this CA belongs to the cluster.
	CAFingerprint string
	// RotatingCAs are the Fingerprints of the old and the new CA during a rotation. Hosts change one by one.
	RotatingCAs []string
	// Ours, when set, adds hosts that are known to belong to this cluster.
	Ours func(hostName string) bool
	// DiskProbe measures the latency of etcd's disk; nil skips that check.
	DiskProbe Probe
	// Database returns the size in bytes of the running cluster's database, or 0. It may be nil.
	Database func() int64
	// Repair compares the hosts' clocks with each other. This machine's clock then only earns a warning.
	Repair bool
	// ListenAlways listens for foreign VRRP adverts even on balancers that already use
	// the inventory's router ID. Listening takes listenFor. It also probes the links
	// between hosts that are in the cluster already.
	ListenAlways bool
	// NetworkPolicy means that the nodes will enforce NetworkPolicies.
	NetworkPolicy bool
	// Balancers refuses an HAProxy or keepalived that serves anybody else, on the
	// hosts where apply would rewrite or stop it.
	Balancers bool
	// AddsIPv6 accepts nodes that joined without their IPv6 address.
	AddsIPv6 bool
	// Replaced names the hosts that are about to be cleaned and joined again.
	Replaced []string
	// LeftBehind names the workers that have a former CA of this cluster. apply replaces it.
	LeftBehind []string
	// Unfinished names hosts that may be marked as this cluster's, but are not set up yet. Their links
	// are judged as those of new hosts.
	Unfinished []string
	// PackagesInstalled says that this run installs no more packages, so none can fix a finding.
	PackagesInstalled bool
}

// factsTimeout is for a host that hangs with its connection open. A slow host needs much of it,
// because apply may have begun to hash its programs.
const factsTimeout = time.Minute
