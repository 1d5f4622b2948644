package diskspace_test

import (
	"testing"

	"github.com/ha-install/ha-install/provision/etcd/diskspace"
)

func TestEachWorkNeedsItsCopiesAndTheSlack(t *testing.T) {
	const database = 2 << 30
	for _, row := range []struct {
		name    string
		rule    func(int64) int64
		wantMiB int64
	}{
		{"a snapshot is one copy", diskspace.ForCopy, 2240},
		{"a new member receives one copy", diskspace.ForJoin, 2240},
		{"a defragmentation writes one copy", diskspace.ForDefragment, 2240},
		{"a restore has the snapshot and the unpacked member", diskspace.ForRestore, 4288},
		{"the restore is the largest repair", diskspace.ForRepairs, 4288},
		{"a new master joins, and must then be able to restore", diskspace.ForNewMaster, 6336},
	} {
		if got := row.rule(database); got != row.wantMiB<<20 {
			t.Errorf("%s: got %d MiB, want %d", row.name, got>>20, row.wantMiB)
		}
	}
}
