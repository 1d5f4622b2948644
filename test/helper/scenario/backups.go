package scenario

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// BackupsIn returns options that store backups in the world's temporary directory.
func BackupsIn(w *sim.World) snapshot.Options { return snapshot.Options{Directory: w.TempDir()} }

// NewSeal returns a Seal for a new age identity, and the path of the identity file.
func NewSeal(t *testing.T) (backup.Seal, string) {
	t.Helper()
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "identity")
	if err := os.WriteFile(file, []byte(id.String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	seal, err := backup.SealFor([]string{id.Recipient().String()}, "", "")
	if err != nil {
		t.Fatal(err)
	}
	return seal, file
}

// BackupProblems returns "" if dir holds n valid backups and nothing else. Otherwise it describes the
// problem.
func BackupProblems(ctx context.Context, dir string, n int, identity string) string {
	all, err := backup.In(dir, "prod").List()
	if err != nil || len(all) != n {
		return fmt.Sprintf("%d backups, want %d: %v", len(all), n, err)
	}
	openers, err := backup.LoadIdentities(identity, "")
	if err != nil {
		return err.Error()
	}
	for _, e := range all {
		r, err := backup.Verify(ctx, e.Path, backup.Expected{Cluster: "prod", Openers: openers})
		if err != nil || !r.Whole || !r.Opened {
			return fmt.Sprintf("%+v: %v", r, err)
		}
	}
	names, err := os.ReadDir(filepath.Join(dir, "prod"))
	if err != nil || len(names) != n {
		return fmt.Sprintf("%v beside the backups: %v", names, err)
	}
	return ""
}
