package session

import (
	"maps"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestTheDefaultsOfBackupsMakeNoSavedPlanStale(t *testing.T) {
	// The values that the release before the default schedule has hashed.
	for fields, saved := range map[string]map[string]any{
		"":                         {},
		"schedule: 6h":             {"spec.backup.schedule": "6h", "spec.backup.keep": 7},
		"schedule: 6h, log: false": {"spec.backup.schedule": "6h", "spec.backup.keep": 7},
		"schedule: 6h, log: true":  {"spec.backup.schedule": "6h", "spec.backup.keep": 7, "spec.backup.log": true},
	} {
		got, err := inputFingerprints(clusters.WithBackup(clusters.Prod(), fields), map[string]any{})
		if err != nil {
			t.Fatal(err)
		}
		maps.DeleteFunc(got, func(name, _ string) bool { return !strings.HasPrefix(name, "spec.backup") })
		want := map[string]string{}
		for name, value := range saved {
			sum, _ := fingerprintOf(value) // it is a plain value
			want[name] = sum[:16]
		}
		if !maps.Equal(got, want) {
			t.Errorf("%q: %v, want %v", fields, got, want)
		}
	}
}
