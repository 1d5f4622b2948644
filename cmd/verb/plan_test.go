package verb

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestPlanOfUnreachableHosts(t *testing.T) {
	out := filepath.Join(t.TempDir(), "plan.json")
	code, _, errOut := run(t, "", "plan", "--out", out, writeInventory(t, nil))
	if code != exitcode.Unreachable || !strings.Contains(errOut, "cp-3") {
		t.Errorf("exit code %d: %s", code, errOut)
	}
	if _, err := os.Stat(out); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a plan was kept: %v", err)
	}
}

func TestApplyRefusesAnInvalidPlan(t *testing.T) {
	rows := []struct{ name, content, want string }{
		{"not JSON", "plan", "not a plan"},
		{"JSON of something else", `{"kind": "Cluster"}`, "not a plan"},
		{"a plan that was changed by hand", `{"apiVersion": "ha-install.io/v1alpha1", "kind": "Plan", "cluster": "prod", "steps": [], "inputs": {}, "digest": "00"}`, "changed after it was made"},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "plan.json")
			if err := os.WriteFile(file, []byte(row.content), 0o600); err != nil {
				t.Fatal(err)
			}
			code, out, errOut := run(t, "", "apply", "--plan", file, writeInventory(t, nil))
			if code != exitcode.Other || !strings.Contains(errOut, row.want) || !strings.Contains(errOut, file) {
				t.Errorf("exit code %d: %s%s", code, out, errOut)
			}
		})
	}
	if code, _, errOut := run(t, "", "apply", "--plan", "x", "--yes", writeInventory(t, nil)); code != exitcode.Usage || !strings.Contains(errOut, "[plan yes] were all set") {
		t.Errorf("--plan with --yes: exit code %d: %s", code, errOut)
	}
}

func TestReadLine(t *testing.T) {
	for answer, want := range map[string]string{"yes\n": "yes", " yes \n": "yes", "y\n": "y"} {
		if got, err := cli.ReadLine(t.Context(), strings.NewReader(answer)); err != nil || got != want {
			t.Errorf("%q: %q, %v", answer, got, err)
		}
	}
	if _, err := cli.ReadLine(t.Context(), strings.NewReader("")); !errors.Is(err, exitcode.ErrDeclined) {
		t.Errorf("the end of the input: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	defer r.Close()
	if _, err := cli.ReadLine(ctx, r); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupt: %v", err)
	}
}

func TestResumeCommand(t *testing.T) {
	rows := map[string][]string{
		"ha-install apply inventory.yaml":          {"apply", "--plan", "plan.json", "inventory.yaml"},
		"ha-install apply --yes inventory.yaml":    {"apply", "--yes", "inventory.yaml"},
		"ha-install apply 'my inventory.yaml'":     {"apply", "--plan=plan.json", "my inventory.yaml"},
		"ha-install reset --confirm prod inv.yaml": {"reset", "--confirm", "prod", "inv.yaml"},
	}
	for want, args := range rows {
		if got := resumeCommand(args); got != want {
			t.Errorf("%q: %q, wanted %q", args, got, want)
		}
	}
}
