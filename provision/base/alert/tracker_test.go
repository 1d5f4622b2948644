package alert

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
)

var (
	noon = time.Date(2027, 1, 9, 12, 0, 0, 0, time.UTC)
	down = Alert{
		Kind: "master-down", Host: "cp-2", Severity: Critical, Wait: units.Seconds(time.Minute), Text: "cp-2: it does not answer.",
		Command: "ha-install preflight INVENTORY", Note: "If it is lost for good: ha-install remove INVENTORY cp-2 && ha-install apply INVENTORY",
	}
)

// play runs one round each ten seconds, and returns the rounds in which the alert begins (+) and ends (-).
//
//	. all is well    x the fault          ? the fault could not be seen
//	w planned work   W the fault in it    | the program restarts, between two rounds
func play(a Alert, rounds string) string {
	var tracker Tracker
	var told []string
	ledger, n := Ledger{}, 0
	for _, round := range rounds {
		if round == '|' {
			tracker = Tracker{}
			continue
		}
		v := View{At: noon.Add(time.Duration(n) * 10 * time.Second), Planned: round == 'w' || round == 'W'}
		v.Unjudged = func(Alert) bool { return round == '?' }
		if round == 'x' || round == 'W' {
			v.Faults = []Alert{a}
		}
		ledger.Record(tracker.Decide(v, ledger), []string{"chat"})
		due := ledger.Due("chat")
		for _, notice := range due {
			told = append(told, fmt.Sprint(map[bool]string{true: "+", false: "-"}[notice.Firing()], n))
		}
		ledger.MarkTold("chat", due)
		n++
	}
	return strings.Join(told, " ")
}

func TestWhenAFaultIsTold(t *testing.T) {
	times := strings.Repeat
	slow, work := down, down
	slow.Wait, work.OfWork = units.Seconds(15*time.Minute), true
	for _, row := range []struct {
		name         string
		alert        Alert
		rounds, want string
	}{
		{"a fault shorter than its wait is never told", down, "xxxxxx......", ""},
		{"one that lasts is told once, and so is its end", down, times("x", 30) + "......", "+6 -32"},
		{"it is told again when it returns", down, "xxxxxxx....xxxxxxx", "+6 -9 +17"},
		{"two short faults do not add up", down, "xxxx..xxxx..xxxx", ""},
		{"one good round does not hide a fault", down, "xxx.xxx", "+6"},
		{"a short recovery ends no alert", down, "xxxxxxx..xxx..xxx", "+6"},
		{"a backup that seems well while it is retried still fails", slow, times(times("x", 24)+times(".", 6), 4), "+90"},
		{"a restart does not tell it again", down, "xxxxxxx|xxxxxxxxxx", "+6"},
		{"a restart does not lose its end", down, "xxxxxxx|......", "+6 -10"},
		{"what cannot be seen has not ended", down, "xxxxxxx" + times("?", 20) + "xx", "+6"},
		{"nor after a restart", down, "xxxxxxx|" + times("?", 20), "+6"},
		{"what cannot be seen does not ripen", down, "xx" + times("?", 20) + "xx...", ""},
		{"planned work raises nothing", down, "w" + times("W", 100) + "ww......", ""},
		{"a fault may outlast the work for a moment", down, times("W", 20) + "xxxx....", ""},
		{"a fault that the work leaves behind is told", down, times("W", 20) + times("x", 10), "+25"},
		{"the silence is limited", down, times("W", 200), "+180"},
		{"a long operation is not interrupted while it runs", work, times("W", 400), ""},
		{"it is when its lock has gone", work, times("W", 400) + times("x", 10), "+405"},
		{"a frequent apply hides no fault", slow, times(times("x", 29)+"W", 4), "+95"},
		{"a repair ends an alert while it runs", down, "xxxxxxxWWwwww", "+6 -11"},
	} {
		if got := play(row.alert, row.rounds); got != row.want {
			t.Errorf("%s: told %q, want %q", row.name, got, row.want)
		}
	}
}

func TestAMachineThatHasFollowedAlongSendsAtOnce(t *testing.T) {
	var follower Tracker
	var last []Notice
	for n := range 8 {
		last = follower.Decide(View{At: noon.Add(time.Duration(n) * 10 * time.Second), Faults: []Alert{down}}, Ledger{})
	}
	if want := []Notice{{Alert: down, Began: noon}}; !reflect.DeepEqual(last, want) {
		t.Errorf("got %+v", last)
	}
}

func TestLedgersMergeInAnyOrder(t *testing.T) {
	begun, ended := []Notice{{Alert: down, Began: noon}}, []Notice{{Alert: down, Began: noon, Ended: noon.Add(time.Hour)}}
	both := []string{"chat", "pager"}
	// after returns a ledger whose last change the named receivers know.
	after := func(changes [][]Notice, told ...string) Ledger {
		l := Ledger{}
		for _, change := range changes {
			l.Record(change, both)
		}
		for _, name := range told {
			l.MarkTold(name, l.Due(name))
		}
		return l
	}
	for _, row := range []struct {
		name string
		a, b Ledger
		want string
	}{
		{"a new sender learns who has been told", Ledger{}, after([][]Notice{begun}, "chat"), "pager:begun new:begun"},
		{"two that were alone add up", after([][]Notice{begun}, "pager"), after([][]Notice{begun}, "chat"), "new:begun"},
		{"a master that was off revives nothing", after([][]Notice{begun}), after([][]Notice{begun, ended}, both...), ""},
		{"an end stays due where it has failed", after([][]Notice{begun}, both...), after([][]Notice{begun, ended}, "chat"), "pager:ended"},
		{"a second fault is news", after([][]Notice{begun, ended}, both...), after([][]Notice{begun, ended, begun}, "chat"), "pager:begun new:begun"},
	} {
		for _, order := range [][]Ledger{{row.a, row.b}, {row.b, row.a, row.b}} {
			merged := Ledger{}
			for _, l := range order {
				merged.Merge(l)
			}
			var due []string
			for _, name := range []string{"chat", "pager", "new"} {
				for _, n := range merged.Due(name) {
					due = append(due, name+map[bool]string{true: ":begun", false: ":ended"}[n.Firing()])
				}
			}
			if got := strings.Join(due, " "); got != row.want {
				t.Errorf("%s: due are %q, want %q", row.name, got, row.want)
			}
		}
	}
}

func TestALedgerForgetsOnlyWhatHasLongEnded(t *testing.T) {
	old, recent := down, down
	old.Host, recent.Host = "cp-1", "cp-3"
	l := Ledger{}
	l.Record([]Notice{{Alert: down, Began: noon}, {Alert: old, Ended: noon}, {Alert: recent, Ended: noon.Add(time.Hour)}}, nil)
	l.Prune(noon.Add(Memory + time.Minute))
	if _, kept := l[old.Key()]; kept || len(l) != 2 {
		t.Errorf("%+v", l)
	}
}
