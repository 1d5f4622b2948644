package verb

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestVersionsOfUnreachableHosts(t *testing.T) {
	file := writeInventory(t, nil)
	code, out, errOut := run(t, "", "versions", file)
	if code != exitcode.Unreachable || errOut != "" || !strings.Contains(out, "no control plane was seen; the bundle brings v1.36.3; not seen: cp-1, cp-2, cp-3\n") {
		t.Errorf("exit code %d, %s\n%s", code, errOut, out)
	}
	for _, name := range []string{"lb-1", "cp-3"} {
		if !strings.Contains(out, "\n  "+name+": ") {
			t.Errorf("%s: the connection error is missing:\n%s", name, out)
		}
	}
	code, out, _ = run(t, "", "versions", "-o", "json", file)
	var v map[string]any
	if err := json.Unmarshal([]byte(out), &v); err != nil || code != exitcode.Unreachable || v["schema"] != 1.0 || v["state"] != "unknown" {
		t.Errorf("exit code %d, %v\n%s", code, err, out)
	}
	for _, field := range []string{"cluster", "tookSeconds", "summary", "offer", "hosts"} {
		if v[field] == nil {
			t.Errorf("no field %s:\n%s", field, out)
		}
	}
}
