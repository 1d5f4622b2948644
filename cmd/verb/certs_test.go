package verb

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
)

func TestCertsOfUnreachableHosts(t *testing.T) {
	file := writeInventory(t, nil)
	code, out, errOut := run(t, "", "certs", "check", file)
	if code != exitcode.Unreachable || errOut != "" || !strings.Contains(out, "0 certificates on 0 of 5 hosts") || !strings.Contains(out, "\n  cp-3: ") {
		t.Errorf("exit code %d, %s\n%s", code, errOut, out)
	}
	code, out, _ = run(t, "", "certs", "check", "-o", "json", "--within", "60d", file)
	var v map[string]any
	if err := json.Unmarshal([]byte(out), &v); err != nil || code != exitcode.Unreachable || v["schema"] != 1.0 || v["withinSeconds"] != 5184000.0 {
		t.Errorf("exit code %d, %v\n%s", code, err, out)
	}
}

func TestDays(t *testing.T) {
	for text, want := range map[string]time.Duration{"30d": 720 * time.Hour, "12h": 12 * time.Hour, "0d": 0, "90m": 90 * time.Minute, "1.5d": 36 * time.Hour} {
		var d dayDuration
		if err := d.Set(text); err != nil || time.Duration(d) != want {
			t.Errorf("%s: %v, %v", text, time.Duration(d), err)
		}
	}
	for _, text := range []string{"", "30", "-1d", "-5h", "30dd", "d", "999999d"} {
		var d dayDuration
		if err := d.Set(text); err == nil {
			t.Errorf("%q was taken for %v", text, time.Duration(d))
		}
	}
	for d, want := range map[time.Duration]string{defaultWithin: "30d", 36 * time.Hour: "36h0m0s", 24 * time.Hour: "1d", 1500 * time.Millisecond: "2s"} {
		if got := format.Days(d); got != want {
			t.Errorf("%s: %s, want %s", d, got, want)
		}
	}
}
