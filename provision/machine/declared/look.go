package declared

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/templates"
)

// NoteFiles notes the files that Inspect and the steps will ask about, whatever links the host turns out to have.
func (h Host) NoteFiles(ctx context.Context, q *look.Questions) {
	items := h.likelyItems(ctx, q)
	q.Paths = append(q.Paths, namesOf(FileKind, items)...)
}

// NoteInspection notes all that Inspect asks of a host whose daemons run. The look hangs if systemd or containerd does.
func (h Host) NoteInspection(ctx context.Context, q *look.Questions) {
	items := h.likelyItems(ctx, q)
	q.Paths = append(q.Paths, namesOf(FileKind, items)...)
	_, _ = readKernel(ctx, q, namesOf(SwitchKind, items))
	_, _ = system.ReadUnits(ctx, q, namesOf(UnitKind, items)...)
	_, _ = readSoftware(ctx, q, h.getsSoftware() && h.Role != inventory.RoleLoadBalancer, items)
	if wanted := namesOf(PackageKind, items); len(wanted) > 0 { // only one of the two answers
		for _, format := range []distribution.Format{distribution.Deb, distribution.RPM} {
			_, _ = hostpkg.For(&distribution.Family{Format: format}).Missing(ctx, q, append(wanted, packaged...))
		}
	}
}

func (h Host) likelyItems(ctx context.Context, q *look.Questions) []Item {
	known, _, _ := identify(ctx, q, h)
	q.Paths = append(q.Paths, neighbourPaths...)
	if h.Release.Family == nil {
		h.Release = known.Release
	}
	items, _ := h.Items(Found{links: Links{true, true}}) // the true question reports that
	return items
}

// NoteSteps notes what else the steps ask of a host that is as declared.
func (h Host) NoteSteps(ctx context.Context, q *look.Questions) {
	var sets []Set
	if h.Role != inventory.RoleLoadBalancer {
		sets = append(sets, h.Node(append(hostfiles.FromTemplates(h.tunnelFiles()), host.File{Path: templates.SysctlPath}), true))
	}
	if files, err := h.BalancerFiles(templates.Balancer{CAPEM: []byte(unknown), Interface: unknown}); err == nil {
		sets = append(sets, Balancer(files))
		q.Files = append(q.Files, templates.HAProxyConfigPath)
	}
	timers, _ := h.timers() // as above
	if len(timers) > 0 {
		q.Paths, q.Files = append(q.Paths, templates.BackupProgram), append(q.Files, templates.BackupConfigPath)
	}
	for _, s := range append(sets, timers...) {
		_, _ = s.Read(ctx, q)
	}
}
