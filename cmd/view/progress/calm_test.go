package progress

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/test/helper/golden"
)

// typed returns a recorded notice's data as the run had it.
func typed(t *testing.T, data phase.Data) phase.Data {
	t.Helper()
	var proof struct {
		Quorum   *quorum.Verdict
		Decision *quorum.Decision
	}
	text, err := json.Marshal(data)
	if err == nil {
		err = json.Unmarshal(text, &proof)
	}
	if err != nil {
		t.Fatal(err)
	}
	if proof.Quorum == nil {
		return data
	}
	return phase.Data{"quorum": *proof.Quorum, "decision": proof.Decision}
}

func calmly(head RunHead, events ...phase.Event) string {
	var out strings.Builder
	p := &plain{out: &out, quiet: true}
	p.begin(head)
	for _, e := range events {
		p.event(e)
	}
	p.end(RunSummary{Result: resultFailed})
	return out.String()
}

// TestARealInstallIsCalm replays a run on six bare hosts. The summary and apply's last lines add eleven lines.
func TestARealInstallIsCalm(t *testing.T) {
	run := recorded(t, filepath.Join("testdata", "bare.jsonl"))
	for i, e := range run.Events {
		u := e.Time.UTC() // the same clock in every time zone
		run.Events[i].Time = time.Date(u.Year(), u.Month(), u.Day(), u.Hour(), u.Minute(), u.Second(), u.Nanosecond(), time.Local)
		run.Events[i].Data = typed(t, e.Data)
	}
	text := calmly(run.Head, run.Events...)
	golden.Check(t, "install.txt", []byte(text))
	steps := text[strings.Index(text, "    preflight: "):] // without the findings about that machine
	if n := strings.Count(steps, "\n") + 11; n > 60 {
		t.Errorf("%d lines, want 60 at most", n)
	}
	if alarming := regexp.MustCompile(`refused|forbidden|DEGRADED|slow or down`).FindString(text); alarming != "" {
		t.Errorf("a flawless install says %q", alarming)
	}
}

func TestAWaitShowsItsErrorOnceItIsUnusual(t *testing.T) {
	var events []phase.Event
	for second := 0; second <= 42; second += 3 {
		message := "etcd to start: connection refused"
		if second < 12 {
			message = fmt.Sprintf("the kubelet: attempt %d", second)
		}
		events = append(events, event(second, phase.Waiting, "join", "cp-2", message))
	}
	want := `14:00:06  ...      cp-2 join                  waiting for the kubelet
14:00:18  ...      cp-2 join                  waiting for etcd to start
14:00:33  ...      cp-2 join                  waiting for etcd to start: connection refused
`
	if got := calmly(RunHead{}, events...); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestAProofIsOneLineUnlessSomethingIsWrong(t *testing.T) {
	two := quorum.Numbers{Voters: 2, Quorum: 2, Healthy: 2}
	for _, row := range []struct {
		name, verb, phase string
		v                 quorum.Verdict
		want              string
	}{
		{"an install", "apply", "agree", quorum.Verdict{State: quorum.Degraded, Numbers: two}, "can lose 0   growing: 2 of 3\n"},
		{"a replacement joins", "replace", "join", quorum.Verdict{State: quorum.Degraded, Numbers: two}, "growing: 2 of 3\n"},
		{"a master has left", "remove", "verify", quorum.Verdict{State: quorum.Degraded, Numbers: two}, "can lose 0   DEGRADED\n"},
		{"a slow disk", "upgrade", "ready", quorum.Verdict{State: quorum.Pass, Numbers: quorum.Numbers{Voters: 3, Quorum: 2, Healthy: 3, CanLose: 1}, Warnings: []string{"slow"}}, "PASS; warnings: 1 (see status)\n"},
		{"a voter is down", "apply", "join", quorum.Verdict{State: quorum.Degraded, Numbers: quorum.Numbers{Voters: 3, Quorum: 2, Healthy: 2}}, "the table\n"},
		{"an alarm", "apply", "join", quorum.Verdict{State: quorum.Degraded, Numbers: two, Alarms: []quorum.Alarm{{}}}, "the table\n"},
		{"a ghost", "apply", "join", quorum.Verdict{State: quorum.Degraded, Numbers: two, Members: []quorum.Member{{Ghost: true}}}, "the table\n"},
	} {
		master := runHost{Role: inventory.RoleControlPlane}
		e := event(1, phase.Notice, row.phase, "", "the table")
		e.Data = phase.Data{"quorum": row.v}
		if got := calmly(RunHead{Command: row.verb, Hosts: []runHost{master, master, master}}, e); !strings.HasSuffix(got, row.want) || strings.Count(got, "\n") != 1 {
			t.Errorf("%s: %q, want %q", row.name, got, row.want)
		}
	}
}

func TestARefusalShowsItsTable(t *testing.T) {
	refusal := &quorum.Error{What: "restart cp-2", Verdict: quorum.Verdict{State: quorum.Degraded, Members: []quorum.Member{{Name: "cp-3", State: quorum.MemberDead}}}}
	for output, want := range map[string]bool{"text": true, "json": false} {
		got := shown(t, RunFlags{Output: output}, nil, phase.Tally{}, fmt.Errorf("cp-2: upgrade: %w", refusal))
		if regexp.MustCompile(`(?s)QUORUM  restart cp-2 .*\n    cp-3 .* dead`).MatchString(got) != want {
			t.Errorf("-o %s:\n%s", output, got)
		}
	}
}

// A host that was left out never ends its phase, which must not hold back the others' line.
func TestHostsInParallelShareALine(t *testing.T) {
	join := phase.Planned{Parallel: true, Phases: []phase.Target{target("join", "w-1"), target("join", "w-2"), target("join", "w-3")}}
	got := calmly(RunHead{},
		phase.Event{Kind: phase.Workflow, Stages: []phase.Planned{join, {Phases: []phase.Target{target("verify", "")}}}},
		event(1, phase.Started, "join", "w-1", ""), event(1, phase.Started, "join", "w-2", ""),
		event(3, phase.Finished, "join", "w-2", ""), event(4, phase.Finished, "join", "w-1", ""),
		event(4, phase.Started, "verify", "", ""), event(5, phase.Failed, "verify", "", ""))
	if want := "14:00:04  ok       2 hosts join               3s  w-1, w-2\n14:00:05  FAILED   verify                     500ms\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
