package controlplane

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/templates/timing"
)

func TestALongerShutdownDelayIsWaitedFor(t *testing.T) {
	t.Parallel()
	const stubs = "flags=$1\ntr() { printf '%s\\n' kube-apiserver $flags; }\n"
	const delay, watches = " --shutdown-delay-duration=", " --shutdown-watch-termination-grace-period="
	usual := timing.Polls(timing.APIServerExit)
	for _, row := range []struct{ flags, limit, want string }{
		{"--v=2", usual, usual},
		{delay + timing.ShutdownDelay.String() + watches + timing.WatchDrain.String(), usual, usual},
		{delay + "70s" + watches + "4s", usual, timing.Polls(95 * time.Second)},
		{delay + "1m10s" + watches + "3500ms", usual, timing.Polls(95 * time.Second)},
		{delay + "5s" + delay + "1.5m", usual, timing.Polls(111 * time.Second)},
		{delay + "70s", "0", "0"}, // it has no clients
		{delay + "70s", "1", "1"},
	} {
		out, err := exec.CommandContext(t.Context(), "sh", "-euc", stubs+longerGraceFunction+`longer $$ "$2"`, "sh", row.flags, row.limit).CombinedOutput()
		if got := strings.TrimSpace(string(out)); err != nil || got != row.want {
			t.Errorf("%s, limit %s: %q, %v; want %s", row.flags, row.limit, got, err, row.want)
		}
	}
	for _, script := range []string{StopComponentsScript, gracefulShutdownScript} {
		if !strings.Contains(script, `grace=$(longer "$p" "$grace")`) {
			t.Errorf("this script does not extend its limit:\n%s", script)
		}
	}
}
