package adopt_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestAdoptionAndItsUndoStoppedAnywhere(t *testing.T) {
	t.Parallel()
	f := newForeign(t, true)
	var theirs string
	f.in(t, func(_ *testing.T, w *sim.World) { theirs = theirFiles(w) })
	for _, run := range []struct {
		name string
		from foreign
		undo bool
	}{{"adopt", f, false}, {"adopt --undo", f.adopted(t), true}} {
		scenario.Workflow{
			Name: run.name, Cluster: f.Cluster, Start: run.from.start,
			Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
				return scenario.Adopt(ctx, w, f.Cluster, f.dir, run.undo, cut)
			},
			Wrong: func(w *sim.World) string {
				for _, ih := range f.Nodes() {
					if _, marked := w.Host(ih.Name).Files[layout.MarkerFile]; marked == run.undo {
						return fmt.Sprintf("%s is marked: %t", ih.Name, marked)
					}
				}
				return cmp.Diff(theirs, theirFiles(w))
			},
		}.Everywhere(t)
	}
}

// theirFiles lists the files outside ha-install's directory.
func theirFiles(w *sim.World) string {
	var files strings.Builder
	for line := range strings.Lines(w.Snapshot(nil)) {
		if strings.Contains(line, ": file ") && !strings.Contains(line, layout.StateDir) {
			files.WriteString(line)
		}
	}
	return files.String()
}

func TestStatusWantsOurFilesOnlyOnHostsThatWeSetUp(t *testing.T) {
	t.Parallel()
	before := newForeign(t, true)
	after := before.adopted(t)
	for name, row := range map[string]struct {
		foreign
		replaced bool
	}{"before the adoption": {before, false}, "after it": {after, false}, "on a reinstalled host": {after, true}} {
		row.in(t, func(t *testing.T, w *sim.World) {
			if row.replaced {
				w.Wipe(row.Cluster, "cp-1")
				if _, err := scenario.ReplaceHost(t.Context(), w, row.Cluster, row.dir, "cp-1", "", nil); err != nil {
					t.Fatal(err)
				}
			}
			w.Host("cp-1").Forget(templates.SysctlPath)
			w.Host("cp-1").Put(templates.ContainerdConfigPath, 0o644, "version = 2 # theirs\n")
			warnings := scenario.Warnings(t.Context(), w, row.Cluster)
			for _, path := range []string{templates.SysctlPath, templates.ContainerdConfigPath} {
				if strings.Contains(warnings, path) != row.replaced {
					t.Errorf("%s: want a warning of %s: %t\n%s", name, path, row.replaced, warnings)
				}
			}
		})
	}
}

// lostSettings describes what the masters no longer have of the foreign cluster's settings, or got from ours.
func lostSettings(w *sim.World, masters string) (lost string) {
	for name := range strings.FieldsSeq(masters) {
		h := w.Host(name)
		for path, content := range scenario.ForeignFiles {
			if string(h.Files[path].Content) != content {
				lost += fmt.Sprintf("%s lacks %s; ", name, path)
			}
		}
		manifest := string(h.Files[layout.APIServerManifest].Content)
		if !strings.Contains(manifest, "--oidc-client-id=kubernetes") || strings.Contains(manifest, templates.APIServerDir) {
			lost += name + " has " + manifest
		}
	}
	return lost
}

func TestUpgradeOfAnAdoptedClusterStoppedAnywhere(t *testing.T) {
	t.Parallel()
	for _, packages := range []bool{true, false} {
		f := newForeign(t, packages).adopted(t)
		scenario.Workflow{
			Name: fmt.Sprint("upgrade of an adopted cluster, packages ", packages), Cluster: f.Cluster, Start: f.start,
			Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
				_, err := scenario.UpgradeAll(ctx, w, f.newer(), f.dir, cut)
				return err
			},
			Wrong: func(w *sim.World) string {
				wrong := lostSettings(w, allMasters)
				for _, ih := range f.Nodes() {
					h := w.Host(ih.Name)
					_, ours := h.Files[templates.OurKubelet().Path]
					if _, kubelet := h.Runs(); kubelet != f.newer().Spec.Kubernetes.Version || ours == packages || !strings.Contains(string(h.Files[templates.ContainerdConfigPath].Content), "theirs") {
						wrong += fmt.Sprintf("%s runs the kubelet %s (ours: %t), or lost its runtime's settings; ", ih.Name, kubelet, ours)
					}
				}
				return wrong
			},
			// The other calls are those of every upgrade.
			About: func(c sim.Call) bool { return c.Host == "cp-2" || c.Host == "w-1" },
		}.Everywhere(t)
	}
}

func TestEveryVerbKeepsTheSettings(t *testing.T) {
	t.Parallel()
	f := newForeign(t, true).adopted(t)
	seal, identity := scenario.NewSeal(t)
	openers, err := backup.LoadIdentities(identity, "")
	if err != nil {
		t.Fatal(err)
	}
	backUp := func(t *testing.T, w *sim.World) string {
		made, err := scenario.BackUp(t.Context(), w, f.Cluster, snapshot.Options{Directory: t.TempDir(), Seal: seal}, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		return made.Path
	}
	for verb, run := range map[string]func(*testing.T, *sim.World) error{
		"apply": func(t *testing.T, w *sim.World) error {
			before := theirFiles(w)
			_, err := scenario.ApplyAll(t.Context(), w, f.Cluster, f.dir, nil, nil)
			if diff := cmp.Diff(before, theirFiles(w)); diff != "" {
				t.Errorf("apply changed their files:\n%s", diff)
			}
			return err
		},
		"certs renew": func(t *testing.T, w *sim.World) error {
			_, err := scenario.RenewAll(t.Context(), w, f.Cluster, renew.Options{All: true}, nil)
			return err
		},
		"replace with a bare host": func(t *testing.T, w *sim.World) error {
			w.Wipe(f.Cluster, "cp-1")
			_, err := scenario.ReplaceHost(t.Context(), w, f.Cluster, f.dir, "cp-1", "", nil)
			return err
		},
		"remove and rejoin": func(t *testing.T, w *sim.World) error {
			if _, err := scenario.RemoveHost(t.Context(), w, f.Cluster, members.RemoveOptions{Host: "cp-2", Force: true}, nil); err != nil {
				return err
			}
			_, err := scenario.ApplyAll(t.Context(), w, f.Cluster, f.dir, nil, nil)
			return err
		},
		"backup schedule": func(t *testing.T, w *sim.World) error {
			_, err := scenario.ApplyAll(t.Context(), w, scenario.BackedUpEvery(f.Cluster, "1h"), f.dir, nil, nil)
			if config := string(w.Host("cp-1").Files[templates.BackupConfigPath].Content); err == nil && !strings.Contains(config, "/etc/kubernetes/enc/enc.yaml") {
				t.Errorf("scheduled backups would lack the encryption key: %s", config)
			}
			return err
		},
		"restore": func(t *testing.T, w *sim.World) error {
			_, err := scenario.RestoreAll(t.Context(), w, f.Cluster, f.dir, restore.Options{From: backUp(t, w)}, nil, nil)
			return err
		},
		"recover": func(t *testing.T, w *sim.World) error {
			scenario.LoseMasters(w, "cp-2", "cp-3")
			_, err := scenario.RecoverAll(t.Context(), w, f.Cluster, f.dir, scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, nil)
			return err
		},
		"restore to new hosts": func(t *testing.T, w *sim.World) error {
			w.SnapshotObjects = true
			from := backUp(t, w)
			for _, ih := range f.Nodes() {
				w.Wipe(f.Cluster, ih.Name)
			}
			_, err := scenario.RestoreAll(t.Context(), w, f.Cluster, f.dir, restore.Options{From: from, Openers: openers}, nil, nil)
			return err
		},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := f.start.World(t, f.Cluster)
			if err := run(t, w); err != nil {
				t.Errorf("%s: %v", verb, err)
			} else if lost := lostSettings(w, allMasters) + strings.Join(w.Violations(), "; "); lost != "" {
				t.Errorf("%s: %s", verb, lost)
			}
		})
	}
}
