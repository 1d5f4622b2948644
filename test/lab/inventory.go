package lab

import (
	"bytes"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"text/template"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/release"
)

//go:embed inventory.yaml.tmpl
var inventoryTemplate string

// InventoryOptions says how an inventory of the lab differs from the standard one.
type InventoryOptions struct {
	Hosts     []string // names; default: all but the spares
	Version   string   // default DefaultVersion
	Light     []LightHost
	Failover  inventory.Failover
	SlowDials bool   // preflight only warns of hosts that do not answer each other in time
	Bundle    string // a file to install from, instead of the mirror
	// Routed gives each node its own balancer, and its address behind the router. See Route.
	Routed bool
}

var (
	// DefaultVersion is the Kubernetes release that the lab's inventory asks for.
	DefaultVersion = inventory.TestedVersions[len(inventory.TestedVersions)-1]
	// OlderVersion is the release, one minor before it, that upgrades start from.
	OlderVersion = inventory.TestedVersions[len(inventory.TestedVersions)-2]
	// EarlierPatch and LaterPatch are the ends of an upgrade within a minor.
	EarlierPatch, LaterPatch = newestPatches()
)

// MirrorAddress is where the lab's mirror is served. It is fixed, because ha-install keeps its
// downloads by mirror.
const MirrorAddress = "127.0.0.1:5877"

// ConformanceDir, in the cache, holds Kubernetes' test suite in bin, and its images in mirror.
const ConformanceDir = "conformance"

// TenantsDir, in the cache, holds the manifests of the lab's tenants, and their images in mirror.
const (
	TenantsDir     = "tenants"
	TenantStorage  = "storage.yaml"
	TenantOperator = "operator.yaml"
	TenantDatabase = "database.yaml"
)

// ApplicationDir, in the cache, holds what the manual's first application downloads: each manifest under
// the last element of its URL, and the images in mirror.
const ApplicationDir = "application"

// NamedPackage is in the lab's mirror, for inventories that ask for it. It depends on two others.
const NamedPackage = "jq"

// ARM64Dir, in the cache, holds in mirror a copy of the lab's mirror that also serves an arm64 worker.
const ARM64Dir = "arm64"

// MirrorDir holds what test/lab/software has published.
func (l *Lab) MirrorDir() string { return filepath.Join(l.Cache, "mirror") }

// FromUpstream reports whether the lab's inventories name no mirror.
func FromUpstream() bool { return os.Getenv("HA_INSTALL_LAB_SOFTWARE") == "upstream" }

// WriteInventory writes an inventory of the lab's hosts to path.
func (l *Lab) WriteInventory(path string, opts InventoryOptions) error {
	hosts, err := l.Select(opts.Hosts...)
	if err != nil {
		return err
	}
	if opts.Version == "" {
		opts.Version = DefaultVersion
	}
	tmpl, err := template.New("inventory.yaml").Option("missingkey=error").Parse(inventoryTemplate)
	if err != nil {
		return fmt.Errorf("lab: inventory template: %w", err)
	}
	containers := map[string]bool{} // the nodes that are containers
	machines := false
	for _, h := range hosts {
		_, emulated := l.machine(h.Name)
		machines = machines || emulated
		containers[h.Name] = !emulated && h.Role != "load-balancer"
	}
	var out bytes.Buffer
	if err := tmpl.Execute(&out, map[string]any{
		"Version": opts.Version, "VIP": l.VIP, "Key": l.Key(), "KnownHosts": l.KnownHosts(),
		"SlowDials": opts.SlowDials,
		"Mirror":    MirrorAddress, "Trust": filepath.Join(l.MirrorDir(), "trust.pem"), "Upstream": FromUpstream(),
		"Routed": opts.Routed, "Failover": opts.Failover, "Bundle": opts.Bundle, "Light": opts.Light, "Hosts": hosts, "CgroupV1": cgroupV1(),
		"Containers": l.Provider == providerLXC, "Mixed": machines, "IsContainer": containers,
	}); err != nil {
		return fmt.Errorf("lab: inventory template: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("lab: write the inventory: %w", err)
	}
	if err := os.WriteFile(path, out.Bytes(), 0o644); err != nil {
		return fmt.Errorf("lab: write the inventory: %w", err)
	}
	return nil
}

// cgroupV1 reports whether this machine, hence its containers, has the old hierarchies.
func cgroupV1() bool {
	_, err := os.Stat("/sys/fs/cgroup/cgroup.controllers")
	return err != nil
}

// newestPatches returns the newest tested release that is a patch, after the release before it.
func newestPatches() (earlier, later string) {
	for _, later := range slices.Backward(inventory.TestedVersions) {
		if v, err := release.Parse(later); err == nil && v.Patch > 0 {
			v.Patch--
			return v.String(), later
		}
	}
	return "", ""
}
