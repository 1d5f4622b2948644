package approval

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/golden"
)

// examplePlan has one of everything that a plan can show.
func examplePlan() session.Plan {
	figures := []phase.Figure{{Name: "voters", Before: 3, After: 4}, {Name: "quorum", Before: 2, After: 3}, {Name: "healthy", Before: 3, After: 4}, {Name: "can lose", Before: 1, After: 1}}
	binary := []phase.Change{{Kind: "package", Name: "runc", Text: "1.1.5", New: true, Bytes: 3 << 20}, {Kind: "binary", Name: "/usr/local/bin/kubelet", Text: "v1.36.3", New: true, Bytes: 58 << 20}}
	return session.Plan{Cluster: "prod", Plan: phase.Plan{Steps: []phase.PlannedStep{
		{Phase: "preflight", State: phase.GateOnly, Stage: 1},
		{Phase: "claim", Host: "cp-1", State: phase.AlreadyDone, Stage: 2, Parallel: true},
		{Phase: "claim", Host: "cp-4", State: phase.ToChange, Stage: 2, Parallel: true, Changes: []phase.Change{
			{Kind: "file", Name: "/var/lib/ha-install/cluster.json", Mode: "0644", New: true, Bytes: 18, Diff: "--- /dev/null\n+++ /var/lib/ha-install/cluster.json\n@@ -0,0 +1 @@\n+{\"cluster\":\"prod\"}\n"}}},
		{Phase: "software", Host: "cp-4", State: phase.ToChange, Stage: 3, Parallel: true, Changes: binary},
		{Phase: "software", Host: "w-2", State: phase.ToChange, Stage: 3, Parallel: true, Changes: binary},
		{Phase: "images", Host: "cp-4", State: phase.NotKnown, Stage: 4, Parallel: true, WaitsFor: []string{"cp-4: configure"}, Changes: []phase.Change{{Kind: "image", Name: "registry.k8s.io/pause:3.10", New: true, Bytes: 700 << 10}}},
		{Phase: "certificates", Host: "cp-4", State: phase.ToChange, Stage: 5, Changes: []phase.Change{{Kind: "file", Name: "/etc/kubernetes/pki/ca.key", Mode: "0600", New: true, Withheld: "secret"}}},
		{Phase: "balancer", Host: "lb-1", State: phase.ToChange, Stage: 6, Changes: []phase.Change{
			{Kind: "file", Name: "/etc/haproxy/haproxy.cfg", Mode: "0644", Bytes: 900, Diff: "--- /etc/haproxy/haproxy.cfg\n+++ /etc/haproxy/haproxy.cfg\n@@ -7,3 +7,4 @@\n backend kube-apiserver\n   server cp-3 198.51.100.23:6443\n+  server cp-4 198.51.100.24:6443\n"}, {Kind: "reload", Name: "haproxy"}}},
		{Phase: "balancer", Host: "lb-2", State: phase.ToChange, Stage: 6, Changes: []phase.Change{{Kind: "reload", Name: "haproxy"}}},
		{Phase: "join", Host: "cp-4", State: phase.ToChange, Stage: 7, Changes: []phase.Change{{Kind: "membership", Name: "cp-4", Text: "added as a learner, promoted to voter when it has caught up", New: true, Figures: figures}}},
		{Phase: "data-path", State: phase.ToChange, Stage: 8},
	}}}
}

func TestRenderPlan(t *testing.T) {
	for file, verbose := range map[string]bool{"plan.txt": false, "plan-verbose.txt": true} {
		var out bytes.Buffer
		renderPlan(&out, examplePlan(), verbose)
		golden.Check(t, file, out.Bytes())
	}
	var out bytes.Buffer
	done := examplePlan()
	done.Steps = done.Steps[:2]
	renderPlan(&out, done, false)
	if want := "nothing to do for cluster prod\n"; out.String() != want {
		t.Errorf("said %q", out.String())
	}
}

func TestAskIsForChangesOnly(t *testing.T) {
	nothing := examplePlan()
	nothing.Steps = nothing.Steps[:2]
	rows := []struct {
		name   string
		plan   session.Plan
		answer string
		err    error
		asked  bool
	}{
		{"yes agrees", examplePlan(), "yes\n", nil, true},
		{"any other answer declines", examplePlan(), "ok\n", exitcode.ErrDeclined, true},
		{"no answer declines", examplePlan(), "", exitcode.ErrDeclined, true},
		{"nothing to do needs no answer", nothing, "", nil, false},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			var errOut bytes.Buffer
			c := &cobra.Command{}
			c.SetContext(t.Context())
			c.SetIn(strings.NewReader(row.answer))
			c.SetErr(&errOut)
			plan, err := ask(c, row.plan)
			if !errors.Is(err, row.err) || (plan != nil) != (row.err == nil) || strings.Contains(errOut.String(), "Type yes") != row.asked {
				t.Errorf("%v, %v, asked %q", plan, err, errOut.String())
			}
		})
	}
}

func TestNobodyIsAskedWithoutATerminal(t *testing.T) {
	c := &cobra.Command{}
	c.SetContext(t.Context())
	for _, a := range []PlanApproval{{terminal: false}, {Yes: true, terminal: true}} {
		if plan, err := a.approve(c, Task{}, nil); plan != nil || err != nil {
			t.Errorf("%+v: %v, %v", a, plan, err)
		}
	}
	if cli.OnTerminal(c) {
		t.Error("the test's own streams are taken for a terminal")
	}
}

func TestAPlanShowsTheSameDiffOnce(t *testing.T) {
	var plan session.Plan
	for i, name := range []string{"cp-1", "cp-2", "cp-3"} {
		diff := "@@ -" + name + " @@\n context\n+  - name: event-ttl\n"
		plan.Steps = append(plan.Steps, phase.PlannedStep{
			Phase: "upgrade", Host: name, Stage: i + 1, State: phase.ToChange, Changes: []phase.Change{{Kind: "file", Name: "manifests", Diff: diff}},
		})
	}
	var out strings.Builder
	renderPlan(&out, plan, false)
	if strings.Count(out.String(), "event-ttl") != 1 || strings.Count(out.String(), "the same lines as above") != 2 {
		t.Error(out.String())
	}
}

func TestAPlanShowsWhatEachHostGetsOnce(t *testing.T) {
	plan := session.Plan{Cluster: "prod"}
	for _, name := range []string{"preflight", "agree"} {
		plan.Steps = append(plan.Steps, phase.PlannedStep{Phase: name, State: phase.GateOnly})
	}
	for i, setting := range []string{"a", "a", "b"} {
		name := fmt.Sprint("cp-", i+1)
		plan.Steps = append(plan.Steps, phase.PlannedStep{Phase: "upgrade", Host: name, Stage: i + 1, State: phase.ToChange, Changes: []phase.Change{
			{Kind: "file", Name: "manifests", Text: "of " + name, Diff: "+" + setting + "\n"}, {Kind: "restart", Name: "etcd"}, {Kind: "restart", Name: "kubelet"},
		}})
	}
	var out strings.Builder
	renderPlan(&out, plan, false)
	for _, want := range []string{
		"\npreflight, agree  check only\n", "\nupgrade  cp-2  the same as on cp-1\n\nupgrade  cp-3\n", "      +b\n", "  restart  etcd, kubelet on cp-2\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("it lacks %q:\n%s", want, out.String())
		}
	}
}
