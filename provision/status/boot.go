package status

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/distribution"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/declared"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
	"github.com/ha-install/ha-install/provision/internal/handedit"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

// The scripts that compare a host with its declaration.
var (
	KernelScript   = declared.KernelScript
	SoftwareScript = declared.SoftwareScript
	RenderScript   = handedit.RenderScript
)

// Declared lists all that status expects a host of Debian's family to have.
func Declared(c *inventory.Cluster, ih inventory.Host) ([]declared.Item, error) {
	return declared.Host{Host: ih, Cluster: c, Release: distribution.Identify([]byte("ID=debian"))}.Items(declared.Found{})
}

// inMotion reports whether the inventory describes another cluster, or an interrupted run has changed a part of it.
func inMotion(found gatekeeper.Found) bool {
	return slices.ContainsFunc(found.Findings, func(f gatekeeper.Finding) bool { return f.State < gatekeeper.Reboot })
}

// certain drops the gaps that unfinished work or another inventory may explain.
func certain(gaps []declared.Gap, found gatekeeper.Found) []declared.Gap {
	return slices.DeleteFunc(slices.Clone(gaps), func(g declared.Gap) bool {
		return g.Kind != declared.UnitKind && inMotion(found) || !g.Vital && found.Superseded != nil || g.Edited && len(found.Findings) > 0
	})
}

// fewHosts is how many hosts get a warning each for the same thing.
const fewHosts = 5

// declaration warns of what works now, and would not outlast a boot or an upgrade.
func (c *evaluation) declaration() {
	if c.st.lacksKubeProxy {
		c.warn("%s", kubeProxyDeleted)
	}
	hosts := map[string][]string{} // by text
	for _, h := range c.st.Hosts {
		if h.SSH != OK || c.outOfService(h.Name) || len(c.st.Running) > 0 {
			continue
		}
		for _, g := range certain(h.gaps, c.st.found) {
			if !c.keepsMastersOut(g) {
				hosts[g.String()] = append(hosts[g.String()], h.Name)
			}
		}
		for _, text := range c.undoneByUpgrade(h.edits) {
			hosts[text] = append(hosts[text], h.Name)
		}
	}
	c.warnings = append(c.warnings, c.undoneByUpgrade(c.st.edits)...)
	for _, text := range slices.Sorted(maps.Keys(hosts)) {
		names := hosts[text]
		if len(names) > fewHosts {
			names = []string{fmt.Sprintf("%s and %d more hosts", strings.Join(names[:fewHosts-1], ", "), len(names)-fewHosts+1)}
		}
		for _, name := range names {
			c.warn("%s: %s", name, text)
		}
	}
}

// keepsMastersOut reports whether a balancer's file may differ on purpose: recover writes it without the
// masters that are no members, and the run that joins them writes it again.
func (c *evaluation) keepsMastersOut(g declared.Gap) bool {
	if !g.Edited || g.Name != templates.HAProxyConfigPath && g.Name != templates.KeepalivedPath {
		return false
	}
	return slices.ContainsFunc(c.st.Hosts, func(h HostStatus) bool {
		m, _ := c.st.member(h.Name)
		return h.Role == inventory.RoleControlPlane && m.Role == quorum.NoRole
	})
}

// unloadedCertificates returns a master's controllers that are older than their kubeconfig, as after
// kubeadm certs renew. etcd and the API server read their certificates again by themselves.
func unloadedCertificates(ctx context.Context, ih inventory.Host, h host.Reader) (processes []string, _ error) {
	files := slices.DeleteFunc(certs.FilesFor(true, false, false), func(f certs.File) bool {
		return f.Process != certs.ControllerManager && f.Process != certs.Scheduler
	})
	seen, err := queryCertificates(ctx, h, ih, files)
	all, _ := certs.List(files, seen, time.Now(), 0) // another check reports a damaged file
	for _, c := range all {
		if c.Restart != "" {
			processes = append(processes, c.Process)
		}
	}
	return processes, err
}

const inspectTimeout = 15 * time.Second

// RequireBootable refuses to reboot hosts that lack something which their next boot needs.
func RequireBootable(ctx context.Context, s *session.Session, hosts []inventory.Host) error {
	found, err := session.Gather(ctx, s, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) ([]declared.Gap, error) {
		ctx, cancel := timing.WithTimeout(ctx, timing.ForHosts(inspectTimeout, len(s.Cluster.Spec.Hosts)), timing.SurveyTrips)
		defer cancel()
		return declared.Inspect(ctx, h, s.Cluster, ih)
	})
	var reasons []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		for _, g := range certain(found[name], s.Admission().Found) {
			if g.Vital {
				reasons = append(reasons, name+": "+g.String())
			}
		}
	}
	if err != nil && ctx.Err() == nil { // a reboot may be the cure, as for a containerd that hangs
		phase.Tell(ctx, "warning: did not check all that the next boot needs: "+err.Error())
	}
	if len(reasons) == 0 {
		return ctx.Err()
	}
	return &failure.ConflictError{What: "hosts would not work after a reboot", Why: strings.Join(reasons, "\n     "), Run: "these commands, then the same command again"}
}
