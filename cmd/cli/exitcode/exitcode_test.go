package exitcode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-multierror"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/run/session"
)

func TestExitCodes(t *testing.T) {
	refusal := func(s quorum.State) error { return &quorum.Error{What: "join cp-2", Verdict: quorum.Verdict{State: s}} }
	step := &kubehost.StepError{Host: "cp-1", Name: "kubeadm-init", Code: 1}
	rows := []struct {
		name string
		err  error
		want int
	}{
		{"any error", errors.New("x"), 1},
		{"a wrong command line", &UsageError{Err: errors.New("x")}, 64},
		{"an interrupt", context.Canceled, 130},
		{"a bad inventory", &inventory.Errors{}, 3},
		{"an inventory that kubeadm would refuse", &InvalidError{Err: errors.New("x")}, 3},
		{"preflight's errors", &preflight.Failure{}, 4},
		{"preflight's errors that were shown", &ReportedError{Err: &preflight.Failure{}}, 4},
		{"a host out of reach", &session.UnreachableError{Err: errors.New("x")}, 5},
		{"a command on a host", step, 6},
		{"a refusal while degraded", refusal(quorum.Degraded), 10},
		{"a refusal although all are healthy", refusal(quorum.Pass), 10},
		{"a refusal without quorum", refusal(quorum.NoQuorum), 11},
		{"a refusal of a split cluster", refusal(quorum.Split), 12},
		{"a refusal when nothing is proven", refusal(quorum.Unknown), 13},
		{"a verdict that was shown", &ReportedError{Err: &verdictError{state: quorum.NoQuorum}}, 11},
		{"a degraded verdict", &verdictError{state: quorum.Degraded}, 10},
		{"a master that is not dead", &liveness.AliveError{Host: "cp-2"}, 10},
		{"a node that is not empty", &kube.DrainError{Node: "w-1"}, 16},
	}
	for _, row := range rows {
		for wrapped, err := range map[string]error{
			"as it is":            row.err,
			"wrapped":             fmt.Errorf("cp-2: join: %w", row.err),
			"of a phase":          &phase.Error{Phase: "cp-2: join", Part: "gate", Err: phase.Final(row.err)},
			"among parallel ones": multierror.Append(nil, errors.New("first"), row.err),
			"joined by its undo":  errors.Join(row.err, errors.New("taking it back: y")),
		} {
			if got := Of(err); got != row.want {
				t.Errorf("%s, %s: exit code %d, wanted %d", row.name, wrapped, got, row.want)
			}
		}
	}
}

func TestEveryExitCodeIsDocumented(t *testing.T) {
	source, err := os.ReadFile("exitcode.go")
	codes := regexp.MustCompile(`(?m)^\t(\w+) += (\d+)`).FindAllStringSubmatch(string(source), -1)
	if listed := strings.Count(Help, "\n  "); err != nil || len(codes) != listed {
		t.Errorf("%d exit codes, %d in the help: %v", len(codes), listed, err)
	}
	for _, code := range codes {
		if !strings.Contains(Help, fmt.Sprintf("\n  %-4s ", code[2])) {
			t.Errorf("exit code %s (%s) is not in the help", code[2], code[1])
		}
	}
}

// TestEveryVerdictHasItsExitCode follows each verdict to the code that a script sees.
func TestEveryVerdictHasItsExitCode(t *testing.T) {
	for state, want := range map[quorum.State]int{quorum.Pass: 0, quorum.Degraded: 10, quorum.NoQuorum: 11, quorum.Split: 12, quorum.Unknown: 13} {
		got := 0
		if err := StatusError(state); err != nil {
			got = Of(err)
		}
		if got != want {
			t.Errorf("%s: exit code %d, want %d", state, got, want)
		}
	}
}

func TestDrillThatDidNotPassHasItsExitCode(t *testing.T) {
	if code := Of(&ReportedError{Err: ErrDrill}); code != Drill {
		t.Errorf("exit %d", code)
	}
	if code := Of(&gate.UnhealthyError{State: quorum.Degraded}); code != Degraded {
		t.Errorf("on an unhealthy cluster: exit %d", code)
	}
}

func TestAFullDiskSaysWhatToDoOnce(t *testing.T) {
	full := &backup.LocalError{Err: &backup.SpaceError{Dir: "/b", Err: syscall.ENOSPC}}
	err := fmt.Errorf("snapshot: %w", &phase.Error{Phase: "snapshot", Part: "do", Err: full})
	if next := AdviceFor(err); next != "" || Of(err) != Other || !errors.Is(err, syscall.ENOSPC) || strings.Count(err.Error(), "run: ") != 1 {
		t.Errorf("exit %d, next %q: %v", Of(err), next, err)
	}
}
