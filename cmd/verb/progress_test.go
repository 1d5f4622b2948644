package verb

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/base/phase"
)

func TestProgressFlagErrors(t *testing.T) {
	file := writeInventory(t, nil)
	for want, args := range map[string][]string{
		"standard output is not a terminal":           {"apply", "--progress", "live", file},
		"cannot be used together":                     {"apply", "--progress", "live", "-o", "json", file},
		"--progress fast: want auto or live or plain": {"apply", "--progress", "fast", file},
	} {
		if code, _, errOut := run(t, "", args...); code != exitcode.Usage || !strings.Contains(errOut, want) {
			t.Errorf("%q: exit code %d, %s", args, code, errOut)
		}
	}
}

// TestEveryKindIsDocumented keeps the help and the events together.
func TestEveryKindIsDocumented(t *testing.T) {
	for _, kind := range []phase.EventKind{
		"run", "summary", phase.Workflow, phase.Started, phase.Waiting, phase.Output, phase.Progress, phase.Notice,
		phase.Undoing, phase.Finished, phase.Skipped, phase.Failed, phase.Stopping, phase.Stopped,
	} {
		if _, out, _ := run(t, "", "help", "events"); !strings.Contains(out, "\n  "+string(kind)+" ") {
			t.Errorf("the kind %s is not in the help", kind)
		}
	}
	_, out, _ := run(t, "", "apply", "--help")
	if !strings.Contains(out, progress.EventHelp) {
		t.Error("the help of apply does not say what -o json is")
	}
}

func TestTheReportIsWrittenWhenHostsAreUnreachable(t *testing.T) {
	file := filepath.Join(t.TempDir(), "run.html")
	if code, _, errOut := run(t, "", "apply", "--report", file, writeInventory(t, nil)); code != exitcode.Unreachable {
		t.Errorf("exit code %d, %s", code, errOut)
	}
	if page, err := os.ReadFile(file); err != nil || !strings.Contains(string(page), "failed, exit code 5") {
		t.Errorf("hosts out of reach: %v, %d bytes", err, len(page))
	}
}

func TestUnwritableReportFailsEarly(t *testing.T) {
	for _, file := range []string{t.TempDir(), filepath.Join(t.TempDir(), "no", "run.html")} {
		code, _, errOut := run(t, "", "apply", "--report", file, writeInventory(t, nil))
		if code != exitcode.Usage || !strings.Contains(errOut, "--report: ") || !strings.Contains(errOut, "nothing was changed") {
			t.Errorf("%s: exit code %d, %s", file, code, errOut)
		}
	}
}
