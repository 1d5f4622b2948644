package session

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/base/phase"
)

func TestCheckUnchanged(t *testing.T) {
	step := func(name, host string, s phase.State, changes ...phase.Change) phase.PlannedStep {
		return phase.PlannedStep{Phase: name, Host: host, State: s, Changes: changes}
	}
	file := func(name, diff string) phase.Change {
		return phase.Change{Kind: phase.ChangeFile, Name: name, Diff: diff}
	}
	base := func() Plan {
		return Plan{Cluster: "prod", Inputs: map[string]string{
			"spec.endpoint.port": "1", "spec.hosts[cp-1].name": "2",
			"spec.hosts[cp-1].address": "3",
		},
			Plan: phase.Plan{Steps: []phase.PlannedStep{
				step("claim", "cp-1", phase.ToChange, file("/a", "+1"), file("/b", "+1")),
				step("verify", "", phase.GateOnly),
			}}}
	}
	rows := []struct {
		name string
		now  func(p *Plan)
		want []string
	}{
		{"nothing has changed", func(*Plan) {}, nil},
		{"another cluster", func(p *Plan) { p.Cluster = "test" }, []string{"the plan is for cluster prod, but the inventory is for test"}},
		{"a field has changed", func(p *Plan) { p.Inputs["spec.endpoint.port"] = "9" }, []string{"spec.endpoint.port has changed"}},
		{"a field was added", func(p *Plan) { p.Inputs["spec.pki.directory"] = "9" }, []string{"spec.pki.directory was added"}},
		{
			"a host was added: one line",
			func(p *Plan) { p.Inputs["spec.hosts[w-1].name"], p.Inputs["spec.hosts[w-1].role"] = "4", "5" },
			[]string{"spec.hosts[w-1] was added"},
		},
		{"a host was removed: one line", func(p *Plan) {
			maps.DeleteFunc(p.Inputs, func(k, _ string) bool { return strings.HasPrefix(k, "spec.hosts") })
		}, []string{"spec.hosts[cp-1] was removed"}},
		{
			"a field of a host was added",
			func(p *Plan) { p.Inputs["spec.hosts[cp-1].labels.x"] = "1" },
			[]string{"spec.hosts[cp-1].labels.x was added"},
		},
		{"a step is done now", func(p *Plan) { p.Steps[0].State = phase.AlreadyDone }, []string{"cp-1: claim: to change then, done now"}},
		{
			"a step was added",
			func(p *Plan) { p.Steps = append(p.Steps, step("claim", "w-1", phase.ToChange)) },
			[]string{"w-1: claim: no step then, to change now"},
		},
		{"a step was removed", func(p *Plan) { p.Steps = p.Steps[:1] }, []string{"verify: a gate then, no step now"}},
		{
			"only the order differs",
			func(p *Plan) { p.Steps[0].Stage++ },
			[]string{"the order of the steps has changed; another release may have made the plan"},
		},
		{"a change differs", func(p *Plan) { p.Steps[0].Changes[1].Diff = "+2" }, []string{"cp-1: claim: a different change to /b"}},
		{
			"a change was removed",
			func(p *Plan) { p.Steps[0].Changes = p.Steps[0].Changes[:1] },
			[]string{"cp-1: claim: a different change to /b"},
		},
		{
			"the second of two steps of one name",
			func(p *Plan) { p.Steps = append(p.Steps, p.Steps[0]) },
			[]string{"cp-1: claim (2): no step then, to change now"},
		},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			then, now := base(), base()
			row.now(&now)
			for _, p := range []*Plan{&then, &now} {
				var err error
				if p.Digest, err = p.digest(); err != nil {
					t.Fatal(err)
				}
			}
			err := then.CheckUnchanged(now)
			var stale *StalePlanError
			if len(row.want) == 0 {
				if err != nil {
					t.Errorf("error %v", err)
				}
				return
			}
			if !errors.As(err, &stale) {
				t.Fatalf("error %v", err)
			}
			if diff := cmp.Diff(row.want, stale.Differ); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
