package history

import (
	"fmt"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

func TestSummarizeEntries(t *testing.T) {
	began := time.Date(2026, 11, 22, 14, 0, 0, 0, time.UTC)
	at := func(n int, kind phase.EventKind, host, name string) session.Entry {
		return session.Entry{N: n, Event: phase.Event{Time: began.Add(time.Duration(n) * time.Second), Kind: kind, Host: host, Phase: name}}
	}
	begin := at(1, session.EntryBegin, "", "")
	begin.Begin = &session.BeginRecord{Holder: host.Holder{Command: "ha-install apply x", Operator: "a@b"}, Cluster: "prod"}
	end := at(9, session.EntryEnd, "", "")
	end.End = &session.EndRecord{Result: session.ResultFailed, ExitCode: 6, Error: "oh", Phases: []string{"cp-2: join"}, Changed: 4}
	for _, row := range []struct {
		name    string
		entries []session.Entry
		holds   bool
		want    string
	}{
		{"empty journal: the process died at once", nil, false, "broke off|0|"},
		{"the end entry gives the result", []session.Entry{begin, at(2, phase.Started, "cp-2", "join"), end}, false, "failed|4|cp-2: join"},
		{"the end entry counts even while the lock is held", []session.Entry{begin, end}, true, "failed|4|cp-2: join"},
		{
			"no end, and it holds the lock: it runs",
			[]session.Entry{begin, at(2, phase.Started, "cp-1", "init")}, true,
			"running|0|cp-1: init",
		},
		{"no end and no lock: interrupted in its open phases", []session.Entry{begin, at(2, phase.Started, "cp-1", "software"),
			at(3, phase.Started, "cp-2", "software"), at(4, phase.Finished, "cp-1", "software")}, false, "broke off|1|cp-2: software"},
		{
			"no end after a failure",
			[]session.Entry{begin, at(2, phase.Started, "cp-2", "join"), at(3, phase.Failed, "cp-2", "join")},
			false, "broke off|0|cp-2: join",
		},
	} {
		p := summarizeEntries(row.entries, row.holds)
		if got := fmt.Sprintf("%s|%d|%s", p.Result, p.Changed, p.Where()); got != row.want {
			t.Errorf("%s: %q, want %q", row.name, got, row.want)
		}
	}
}
