package snapshot

import (
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
)

func TestScheduledAndCopiedBackupsOfOneMomentGetDifferentNames(t *testing.T) {
	copied := Options{Copies: CopyOptions{To: []inventory.BackupCopy{{}}}}
	for _, row := range []struct {
		name       string
		options    Options
		start      time.Duration
		wantSecond int
	}{
		{"scheduled, even", Options{Scheduled: true}, 2300 * time.Millisecond, 2},
		{"copied, even", copied, 2300 * time.Millisecond, 3},
		{"local, even", Options{}, 2300 * time.Millisecond, 2},
		{"scheduled, odd", Options{Scheduled: true}, 3300 * time.Millisecond, 4},
		{"copied, odd", copied, 3300 * time.Millisecond, 3},
		{"local, odd", Options{}, 3300 * time.Millisecond, 3},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			phase.Pause(t.Context(), time.Until(time.Now().Truncate(time.Minute).Add(time.Minute+row.start)))
			row.options.Directory = t.TempDir()
			b := newJob(nil, nil, "prod", "test", row.options)
			defer b.close()
			if err := b.begin(t.Context()); err != nil {
				t.Fatal(err)
			}
			if named, now := b.draft.Time.Second(), time.Now().Second(); named != row.wantSecond || now != row.wantSecond {
				t.Errorf("%s: named after second %d, begun in second %d, want %d", row.name, named, now, row.wantSecond)
			}
		})
	}
}
