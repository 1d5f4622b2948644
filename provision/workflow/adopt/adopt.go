package adopt

import (
	"context"
	"encoding/json"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// copyDir holds a master's /etc/kubernetes as it was found.
const copyDir = layout.PreUpgradeRoot + "/adoption"

// adoption is one run of `ha-install adopt`.
type adoption struct {
	*node.Kit
	*examination
	backup snapshot.Options
}

// Workflow adopts the nodes that have no marker yet. It writes only below layout.StateDir,
// and restarts nothing.
func Workflow(backup snapshot.Options) session.Workflow {
	return session.Workflow{Verb: "adopt", Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		a := &adoption{Kit: &node.Kit{Session: s}, backup: backup}
		if !s.Cluster.IsAdopted() {
			return session.Job{}, &failure.ConflictError{
				What: "the inventory has no spec.adopted",
				Why:  "it describes a cluster with ha-install's own settings",
				Run:  "ha-install adopt --from " + s.Cluster.ControlPlanes()[0].Address + " > adopted.yaml, which describes the running one",
			}
		}
		return session.Job{Begin: a.begin, Stages: a.stages, Inputs: a.PlanInputs}, s.RequireAll()
	}}
}

func (a *adoption) stages() []phase.Stage {
	masters, workers := a.unmarked(inventory.RoleControlPlane), a.unmarked(inventory.RoleWorker)
	return []phase.Stage{
		phase.One(a.ready()),
		phase.One(a.takeBackup()),
		phase.InParallel(masters, a.copyKubernetesDir),
		phase.InParallel(masters, a.installTools),
		phase.InParallel(masters, a.recordSettings),
		// Other verbs refuse until the last node is marked.
		phase.InParallel(slices.Concat(masters, workers), a.markAdopted),
		phase.InParallel(slices.Concat(masters, workers), a.markOwned),
	}
}

// begin returns all refusals at once. Only then does it get the software, which may take minutes.
func (a *adoption) begin(ctx context.Context) (err error) {
	if a.examination, err = examine(ctx, a.Session); err != nil {
		return err
	}
	if err := phase.Join(a.refusals()...); err != nil || len(a.unmarked(inventory.RoleControlPlane)) == 0 {
		return err
	}
	software, err := inputs.Software(ctx, a.Session)
	if a.Bundle = software; software == nil {
		return err
	}
	a.Defer(func() { _ = software.Close() }) // it was only read
	return a.requireArchitectures(ctx)
}

// requireArchitectures refuses a bundle whose tools a master cannot run. That would otherwise show
// only in a restore, because an adoption has no preflight.
func (a *adoption) requireArchitectures(ctx context.Context) error {
	has, lacking := a.Bundle.Architectures(), map[string][]string{} // masters, by what uname calls them
	for _, ih := range a.unmarked(inventory.RoleControlPlane) {
		p, err := a.Platform(ctx, ih.Name)
		if err != nil {
			return failure.OnHost(ih.Name, err)
		}
		if arch, _ := bundle.ParseArch(p.Machine); !slices.Contains(has, arch) {
			lacking[p.Machine] = append(lacking[p.Machine], ih.Name)
		}
	}
	var all []error
	for _, machine := range slices.Sorted(maps.Keys(lacking)) {
		arch, err := bundle.ParseArch(machine)
		run := "ha-install bundle create --arch " + strings.Join(has, ",") + "," + arch
		if err != nil {
			arch, run = machine, "install etcdctl and etcdutl yourself, and set spec.software.source: installed"
		}
		all = append(all, refusal(strings.Join(lacking[machine], ", ")+": the bundle has no software for "+arch, "a master gets etcd's tools from it", run))
	}
	return phase.Join(all...)
}

func (a *adoption) ready() phase.Phase {
	masters := len(a.Cluster.ControlPlanes())
	return phase.Phase{Name: "ready", Gate: []phase.Check{
		gate.QuorumWith(a.Session, quorum.Want{What: "before the adoption", Voters: masters, AllHealthy: true}),
		{Name: "what to know", Run: func(ctx context.Context) error {
			if notes := a.notes(); len(notes) > 0 {
				phase.Tell(ctx, strings.Join(notes, "\n"))
			}
			return nil
		}},
	}}
}

func (a *adoption) takeBackup() phase.Phase {
	return snapshot.KeepBackup(a.Session, a.backup, "adopt", func(context.Context) (bool, error) { return len(a.unmarked(inventory.RoleControlPlane)) == 0, nil })
}

func (a *adoption) copyKubernetesDir(ih inventory.Host) phase.Phase {
	p := snapshot.KeepKubernetesDir(a.On(ih.Name), copyDir)
	p.Done = func(ctx context.Context) (bool, error) {
		return system.Exists(ctx, a.On(ih.Name), copyDir+"/admin.conf")
	}
	p.Explain = phase.Explains(phase.Change{Kind: phase.ChangeFile, Name: copyDir, New: true, Withheld: phase.WithheldSecret, Text: "a copy of " + templates.KubernetesDir})
	return p
}

// installTools gives a master the programs that a restore needs.
func (a *adoption) installTools(ih inventory.Host) phase.Phase {
	return a.write("tools", ih, "for restore and recover", func(ctx context.Context) (files []host.File, err error) {
		if a.Bundle == nil {
			return nil, nil
		}
		items, err := a.ItemsOf(ctx, ih)
		for _, item := range items {
			if node.IsEtcdTool(item) {
				files = append(files, node.BundleFile(ctx, a.Kit, item, path.Join(host.ToolDir, path.Base(item.Dest)), fs.FileMode(item.Mode)))
			}
		}
		return files, err
	})
}

// recordSettings lets an upgrade tell later edits of the ConfigMaps from changes of the inventory.
func (a *adoption) recordSettings(ih inventory.Host) phase.Phase {
	return a.write("settings", ih, "kubeadm's configuration as it was found", func(context.Context) ([]host.File, error) {
		documents, err := kubeadm.SettingsAsFound(a.Cluster, ih, a.stored.cluster)
		return []host.File{{Path: layout.SettingsFile, Mode: 0o600, Content: documents}}, err
	})
}

func (a *adoption) markAdopted(ih inventory.Host) phase.Phase {
	return a.write("adopt", ih, "the host keeps its own runtime and units", func(context.Context) ([]host.File, error) {
		return []host.File{{Path: layout.AdoptedFile, Mode: 0o644, Content: []byte("kubeadm set this host up.\n")}}, nil
	})
}

func (a *adoption) markOwned(ih inventory.Host) phase.Phase {
	return a.write("claim", ih, "the ownership marker", func(context.Context) ([]host.File, error) {
		content, err := json.Marshal(state.Marker{
			Cluster: a.Cluster.Metadata.Name, CASHA256: a.masters()[0].secrets.CA.Fingerprint(), Established: ih.Role == inventory.RoleControlPlane,
		})
		return []host.File{{Path: layout.MarkerFile, Mode: 0o644, Content: content}}, err
	})
}

// write is a phase that puts files on a host.
func (a *adoption) write(name string, ih inventory.Host, purpose string, files func(context.Context) ([]host.File, error)) phase.Phase {
	return a.FileStep(name, ih, session.Files{
		Due: func(ctx context.Context, h host.Host) ([]host.File, error) {
			wanted, err := files(ctx)
			if err != nil || len(wanted) == 0 {
				return nil, err
			}
			return rejoin.Differing(ctx, h, wanted)
		},
		Explain: func(f host.File) phase.Change {
			return phase.Change{Kind: phase.ChangeFile, Name: f.Path, New: true, Text: purpose}
		},
	})
}
