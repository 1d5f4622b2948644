package quorum

import (
	"strings"
	"testing"
)

func TestWantExcusesLostVoters(t *testing.T) {
	for _, row := range []struct {
		says    string
		o       Observation
		missing []string
		passes  bool
	}{
		{"2 of 3, and none is declared lost", observed(3, dead(2)), nil, false},
		{"2 of 3, and the third is lost", observed(3, dead(2)), []string{peerURL(2)}, true},
		{"another one is lost", observed(3, dead(2)), []string{peerURL(3)}, false},
		{"1 of 3 is no quorum, whatever is lost", observed(3, dead(2), dead(3)), []string{peerURL(2), peerURL(3)}, false},
		{"3 of 5, and only one is declared lost", observed(5, dead(2), dead(3)), []string{peerURL(2)}, false},
		{"a voter that is declared lost is healthy", observed(3), []string{peerURL(2)}, true},
	} {
		if m := (Want{AllHealthy: true, Missing: row.missing}).Check(Assess(row.o)); (m == nil) != row.passes {
			t.Errorf("%s: missing %q", row.says, m.Text())
		}
	}
}

// Only an operator clears an alarm, so waiting cannot help.
func TestGateDoesNotWaitForAnAlarmToClear(t *testing.T) {
	for _, row := range []struct {
		says     string
		o        Observation
		want     Want
		definite bool
	}{
		{"one full member where all are wanted", observed(3, alarm(2, "NOSPACE")), Want{AllHealthy: true}, true},
		{"a majority is full", observed(3, alarm(1, "NOSPACE"), alarm(2, "NOSPACE")), Want{}, true},
		{"a member is dead", observed(3, dead(2)), Want{AllHealthy: true}, false},
		{"a majority is dead", observed(3, dead(2), dead(3)), Want{}, false},
		{"one is full, and the quorum went for another reason", observed(5, alarm(1, "NOSPACE"), dead(2), dead(3)), Want{}, false},
	} {
		m := row.want.Check(Assess(row.o))
		if m == nil || m.Definite != row.definite || row.definite && !strings.Contains(m.run, "alarms disarm") {
			t.Errorf("%s: missing %+v", row.says, m)
		}
	}
}
