package restore_test

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// planOfRestore returns the plan's comparison, and what the operator reads.
func planOfRestore(t *testing.T, w *sim.World, o restore.Options) (session.ObjectChanges, string) {
	t.Helper()
	ctx := w.Begin(t.Context(), nil)
	s := session.Connect(ctx, scenario.WithoutCA(clusters.Prod()), "", w.Dial)
	defer s.Close()
	var said strings.Builder
	o.Backup = scenario.BackupsIn(w)
	p, err := restore.Workflow(o).Plan(ctx, s, func(text string) { said.WriteString(text + "\n") })
	if err != nil || p.Objects == nil {
		t.Fatalf("%v\n%s", err, &said)
	}
	return *p.Objects, said.String()
}

// onMaster puts a backup among those of a master's timer, and returns its URL.
func onMaster(t *testing.T, w *sim.World, local string) string {
	dir := path.Join(templates.BackupDir, "prod", filepath.Base(local))
	for _, name := range []string{backup.SnapshotFile, backup.KeysFile, backup.ManifestFile} {
		content, err := os.ReadFile(filepath.Join(local, name))
		if err != nil {
			t.Fatal(err)
		}
		w.Host("cp-2").Put(path.Join(dir, name), 0o600, string(content))
	}
	return "masters://" + dir
}

// The simulator's etcd lists only Secrets.
func TestThePlanOfARestoreComparesTheObjects(t *testing.T) {
	t.Parallel()
	livedIn(t, func(t *testing.T, w *sim.World, backUp func(snapshot.Options) string) {
		w.API.Set("secrets", "ci", "deployer-token", corev1.Secret{})
		w.API.Set("secrets", "ci", "password", corev1.Secret{})
		from := backUp(snapshot.Options{Directory: t.TempDir()})
		w.API.Remove("secrets", "ci", "deployer-token")
		w.API.Set("secrets", "ci", "new", corev1.Secret{})
		for _, from := range []string{from, onMaster(t, w, from)} {
			got, said := planOfRestore(t, w, restore.Options{From: from})
			counted := slices.Contains(got.Counts, session.ObjectCount{Kind: "secrets", Namespace: "ci", Return: 1, Change: 1, Go: 1})
			if !counted || !strings.Contains(said, "returns  secrets ci/deployer-token") {
				t.Errorf("from %s: %+v\n%s", from, got, said)
			}
		}

		if err := restoreOf(t, w, clusters.Prod(), restore.Options{From: from}, new(strings.Builder))(); err != nil {
			t.Fatal(err)
		}
		if got, said := planOfRestore(t, w, restore.Options{From: from, Again: true}); !got.OtherHistory {
			t.Errorf("after a restore:\n%s", said)
		}

		for _, ih := range clusters.Prod().ControlPlanes() {
			w.Host(ih.Name).EndWithoutImage("kube-apiserver")
		}
		again := restore.Options{From: from, Again: true}
		if _, said := planOfRestore(t, w, again); !strings.Contains(said, "not compared with the backup: no API server answers") {
			t.Errorf("a restore without an API waits for the comparison:\n%s", said)
		}
		if got, said := planOfRestore(t, w, restore.Options{From: from, Again: true, PlanOnly: true}); len(got.Counts) == 0 {
			t.Errorf("--plan without an API:\n%s", said)
		}

		w.LoseData("cp-1")
		w.LoseData("cp-3")
		o := restore.Options{From: from, Again: true, PlanOnly: true}
		if _, said := planOfRestore(t, w, o); !strings.Contains(said, "not compared with the backup: etcd has no quorum") {
			t.Errorf("without quorum:\n%s", said)
		}
	})
}
