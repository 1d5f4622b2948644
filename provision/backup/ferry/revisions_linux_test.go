package ferry

import (
	"errors"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/ha-install/ha-install/provision/backup"
)

func TestAMasterListsRevisionsAsThisMachineDoes(t *testing.T) {
	t.Parallel()
	h, keys := machineWith(t), 0
	for seed := range uint64(8) {
		file := put(t, filepath.Join(t.TempDir(), "snapshot.db"), randomSnapshot(t, rand.New(rand.NewPCG(seed, 2))))
		want, reading := backup.Revisions(t.Context(), file)
		got, listing := Revisions(t.Context(), h, file, 0)
		if err := errors.Join(reading, listing); err != nil || !maps.Equal(got, want) {
			t.Errorf("seed %d: %v\ngot  %v\nwant %v", seed, err, got, want)
		}
		keys += len(want)
	}
	if keys < 100 {
		t.Errorf("only %d keys were compared", keys)
	}
}

func TestAFailedListIsNotAnEmptyBackup(t *testing.T) {
	t.Parallel()
	h, dir := machineWith(t), t.TempDir()
	for _, file := range []string{filepath.Join(dir, "gone"), put(t, filepath.Join(dir, "damaged"), make([]byte, 8192))} {
		if got, err := Revisions(t.Context(), h, file, 0); err == nil {
			t.Errorf("%s: %v", file, got)
		}
	}
}
