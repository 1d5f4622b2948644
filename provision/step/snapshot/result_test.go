package snapshot

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/backup"
)

func TestASummaryShortensOnlyPostQuantumRecipients(t *testing.T) {
	classic, begin := "age1"+strings.Repeat("c", 58), "age1pq1"+strings.Repeat("q", 24)
	for name, want := range map[string]string{classic: classic, begin + strings.Repeat("z", 1928): begin + "..."} {
		got := Result{Manifest: backup.Manifest{Keys: &backup.Keys{SealedFor: []string{name, name}}}}.String()
		if !strings.HasSuffix(got, "encrypted for "+want+", "+want) {
			t.Errorf("%s\nwant %s twice", got, want)
		}
	}
}
