package node

import (
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
)

// HostFacts is what a host's disk says about the cluster, read before
// anything is decided.
type HostFacts struct {
	Marker  state.Marker
	Etcd    bool   // an etcd manifest or data directory
	Node    bool   // the host is, or was, a Node, even if it must join again
	version string // of the API server's manifest; "" for none
	// versionErr is the error from parsing that manifest.
	versionErr error
	// Adopted is set if the host has layout.AdoptedFile, and the inventory spec.adopted.
	Adopted       bool
	ourEncryption bool // the host has the encryption file that ha-install generates
	// UpgradeInterrupted is set if an upgrade of this host started and did not finish.
	UpgradeInterrupted bool
	// Balances is set if keepalived is configured, so the host holds the VIP or can take it.
	Balances bool
	RouterID int // the VRRP router ID in that configuration
	// advertised is the VIP in that configuration's adverts.
	advertised string
	// source is the address that those adverts come from.
	source string
	// foreignVRRP is set if ha-install did not write that configuration.
	foreignVRRP bool
	// HoldsVIP is read only when the set of balancers or the router ID changes.
	HoldsVIP bool
	// leftBehind is set for a worker that missed a rotation of the CAs.
	leftBehind bool
	// RepairNode and RepairNetwork are set by apply if the host's Node, or its pod network, may be
	// damaged.
	RepairNode, RepairNetwork bool
	// Expels means that its Node is to get a taint that deletes pods.
	Expels bool
	traits traits
}

// ReadHostFacts reads every host as a master, because a host may have had another role than the inventory gives it.
// It fails for a damaged ownership marker.
func ReadHostFacts(ctx context.Context, h host.Reader) (HostFacts, error) {
	// The gatekeeper does not ask for these, so that a failing disk of etcd cannot stop it.
	paths := []string{layout.EtcdManifest, layout.EtcdMemberDir, declared.KubeletFlagsFile, layout.AdoptedFile}
	is, err := gatekeeper.ReadHost(ctx, h, inventory.RoleControlPlane, slices.Concat(paths, traitPaths())...)
	if err != nil {
		return HostFacts{}, err
	}
	return factsOf(is), is.MarkerErr
}

func factsOf(is gatekeeper.Host) HostFacts {
	f := HostFacts{
		Marker:             is.Marker,
		Etcd:               is.Has(layout.EtcdManifest) || is.Has(layout.EtcdMemberDir),
		Adopted:            is.Has(layout.AdoptedFile),
		ourEncryption:      is.Has(templates.EncryptionConfigPath),
		UpgradeInterrupted: is.Has(layout.UpgradeMarkerFile),
		Balances:           is.Has(templates.KeepalivedPath),
		traits:             traitsOf(is),
	}
	// A worker that has lost its config.yaml still runs its pods.
	joinedWorker := !f.Etcd && is.Seen[kubehost.KubeletConf].Size > 0 && is.Seen[declared.KubeletFlagsFile].Size > 0
	f.Node = is.Has(kubehost.KubeletConfig) || joinedWorker
	if f.Balances {
		config := is.File(templates.KeepalivedPath)
		f.RouterID, f.foreignVRRP = parseRouterID(config), !hostfiles.HasHeader(config)
		f.advertised = templates.KeepalivedSettings(config).VIP
		_, rest, _ := strings.Cut(string(config), "unicast_src_ip ")
		f.source, _, _ = strings.Cut(rest, "\n")
	}
	if is.Has(layout.APIServerManifest) {
		f.version, f.versionErr = state.ImageVersion(layout.APIServerManifest, is.File(layout.APIServerManifest))
	}
	return f
}

// StartingPoint is where a run of apply starts from.
type StartingPoint struct {
	// Established is set if the cluster has been up. Every master then joins it or has joined.
	Established bool
	// First is the master that bootstraps the cluster; unused once it is established.
	First inventory.Host
	// InitStarted is set if kubeadm init has started on First.
	InitStarted bool
}

// KnownToPeers reports whether the host is a balancer at the address that it has now.
func (f HostFacts) KnownToPeers(ih inventory.Host) bool {
	return f.Balances && (f.source == "" || f.source == ih.IP().String())
}
