package timers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestConfigIsValidated(t *testing.T) {
	for name, row := range map[string]struct{ text, why string }{
		"whole":      {`{"cluster":"lab","everyNanoseconds":60000000000,"keep":7,"directory":"/b"}`, ""},
		"no keep":    {`{"cluster":"lab","everyNanoseconds":60000000000,"directory":"/b"}`, "number to keep"},
		"no cluster": {`{}`, "backup schedule INVENTORY"},
		"cut":        {`{"cluster":"l`, "unexpected end"},
	} {
		file := filepath.Join(t.TempDir(), "backup.json")
		if err := os.WriteFile(file, []byte(row.text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := LoadScheduledRun(file, "")
		if (err == nil) != (row.why == "") || err != nil && !strings.Contains(err.Error(), row.why) {
			t.Errorf("%s: %v, want %q", name, err, row.why)
		}
	}
}
