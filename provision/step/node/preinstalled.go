package node

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/software/bundle"
)

// softwareGaps is what a host does not have yet.
type softwareGaps struct {
	packages []bundle.Item
	binaries []bundle.Item
	tools    []string // with software.source installed: what was not found
	// fromRepositories names the missing packages, with software.source upstream.
	fromRepositories []string
	kubernetes       []string // an adopted host's packages in an older version
	// differing are binaries of a running node that differ from the bundle's. They are kept:
	// only an upgrade replaces them, one host at a time.
	differing []string
}

// NotInstalled returns the error for missing software when there is no bundle.
func (m softwareGaps) NotInstalled() error {
	return fmt.Errorf("the inventory says that software is installed (spec.software.source), but the host does not have %s", strings.Join(m.tools, ", "))
}

// Empty reports whether nothing is missing.
func (m softwareGaps) Empty() bool {
	return len(m.packages)+len(m.fromRepositories)+len(m.kubernetes)+len(m.binaries)+len(m.tools) == 0
}

var missingToolsScript = shell.Script(scripts, "node/missing_tools.sh", nil)
var toolVersionsScript = shell.Script(scripts, "node/tool_versions.sh", nil)

// checkInstalledSoftware checks a host's preinstalled software before any change. An
// established host is checked later, because a different version there calls for an
// upgrade.
func checkInstalledSoftware(ctx context.Context, s *session.Session, ih inventory.Host, r host.Reader) error {
	if m, err := state.ReadMarker(ctx, r); err == nil && m.Established {
		return nil
	}
	m, err := missingToolsOf(ctx, r, s.Cluster, ih)
	if err == nil && len(m.tools) > 0 {
		return m.NotInstalled()
	}
	return err
}

// MissingTools finds the programs that a host lacks for its roles. If a node has them all, it
// checks their versions.
func MissingTools(ctx context.Context, h host.Reader, roles []inventory.Role, version string) (softwareGaps, error) {
	return missingTools(ctx, h, roles, version)
}

// missingToolsOf is MissingTools for all that a host of the cluster runs.
func missingToolsOf(ctx context.Context, h host.Reader, c *inventory.Cluster, ih inventory.Host) (softwareGaps, error) {
	var more []string
	if c.HasLocalBalancer(ih) {
		more = []string{"haproxy"}
	}
	return missingTools(ctx, h, c.SoftwareRoles(ih), c.Spec.Kubernetes.Version, more...)
}

func missingTools(ctx context.Context, h host.Reader, roles []inventory.Role, version string, more ...string) (softwareGaps, error) {
	var m softwareGaps
	argv := append([]string{"sh", "-c", missingToolsScript, "sh"}, more...)
	for _, role := range roles {
		argv = append(argv, declared.Programs[role]...)
	}
	out, err := h.Query(ctx, argv...)
	if err != nil {
		return m, err
	}
	if m.tools = strings.Fields(string(out)); len(m.tools) > 0 || !slices.ContainsFunc(roles, func(r inventory.Role) bool { return r != inventory.RoleLoadBalancer }) {
		return m, nil
	}
	output, err := h.Query(ctx, "sh", "-c", toolVersionsScript)
	if err != nil {
		return m, err
	}
	return m, checkToolVersions(string(output), version)
}

// containerdVersion finds the major version in "containerd github.com/... v2.4.2 <commit>".
var containerdVersion = regexp.MustCompile(`(?m)^containerd .* v?([0-9]+)\.[0-9]+\.[0-9]+`)

// checkToolVersions checks the preinstalled versions. kubeadm must match the Kubernetes
// version, and our containerd configuration needs containerd 2.
func checkToolVersions(output, version string) error {
	kubeadm, _, _ := strings.Cut(output, "\n")
	if kubeadm = strings.TrimSpace(kubeadm); kubeadm != version {
		return fmt.Errorf("kubeadm is %s, spec.kubernetes.version is %s: install that release, or change the inventory", kubeadm, version)
	}
	m := containerdVersion.FindStringSubmatch(output)
	if m == nil {
		return fmt.Errorf("containerd did not report its version: %q", output)
	}
	if major, err := strconv.Atoi(m[1]); err != nil || major < 2 {
		return fmt.Errorf("containerd is %s, 2 or later is needed: install it, or use a bundle", m[1])
	}
	return nil
}
