package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/internal/changelog"
	"github.com/ha-install/ha-install/provision/schedule"
	"github.com/ha-install/ha-install/templates"
)

func TestStatusOfTheLog(t *testing.T) {
	aged := func(by time.Duration) changelog.Position {
		return changelog.Position{Revision: 9000 - int64(by.Seconds()), Time: statusTime.Add(-by)}
	}
	for _, row := range []struct {
		name          string
		masters       int // how many of them change
		change        func(*changelog.State)
		ages, warning string
	}{
		{"all is fine", 0, nil, "masters 3s, s3://b 40s", ""},
		{"the newest counts", 1, func(s *changelog.State) { s.Copies[0].Newest = aged(9 * time.Second) }, "masters 3s, s3://b 9s", ""},
		{"one recorder hangs", 1, func(s *changelog.State) { s.Newest = aged(time.Hour) }, "masters 3s, s3://b 40s", "cp-1: its log of changes ends at"},
		{"one has failed", 1, func(s *changelog.State) { s.Err = "no space" }, "masters 3s, s3://b 40s", "cp-1: its log of changes has stopped: no space"},
		{"one has never run", 1, func(s *changelog.State) { *s = changelog.State{} }, "masters 3s, s3://b 40s", "cp-1: it has not begun"},
		{"all are just starting", 3, func(s *changelog.State) { *s = changelog.State{} }, "masters none", ""},
		{"the others fill one master's gap", 1, func(s *changelog.State) { s.Missing = 200 }, "masters 3s, s3://b 40s", ""},
		{"all have a gap after the backup", 3, func(s *changelog.State) { s.Missing = 200 }, "masters none, s3://b none", "does not continue the newest backup"},
		{"the backup is of another history", 3, func(s *changelog.State) { s.History = "b-ca" }, "masters none, s3://b none", "does not continue the newest backup"},
		{"a destination lags", 3, func(s *changelog.State) { s.Copies[0].Newest = aged(time.Hour) }, "masters 3s, s3://b 1h0m0s", "has not reached s3://b"},
		{"a destination has nothing", 3, func(s *changelog.State) { s.Copies[0].Newest = changelog.Position{} }, "masters 3s, s3://b none", "has not reached s3://b"},
		{"one cannot send", 1, func(s *changelog.State) { s.Copies[0].Err = "denied" }, "masters 3s, s3://b 40s", "cp-1: it cannot send its log of changes: denied"},
		{"one has trimmed", 1, func(s *changelog.State) { s.Trimmed = statusTime.Add(-time.Hour) }, "masters 3s, s3://b 40s", "cp-1: its disk is short"},
	} {
		st := healthyStatus(func(st *Status) {
			base := &schedule.BackupRecord{ClusterID: 0xa, Revision: 100, Time: statusTime, Period: statusTime}
			for i := range st.Hosts {
				s := &changelog.State{
					Since: statusTime.Add(-24 * time.Hour), History: "a-ca", Missing: 100, Newest: aged(3 * time.Second),
					Copies: []changelog.Copy{{Place: "s3://b", Newest: aged(40 * time.Second)}},
				}
				if i < row.masters {
					row.change(s)
				}
				st.Hosts[i].details.ChangeLog = s
				st.Hosts[i].Schedule = &ScheduleStatus{Timer: "active", config: templates.BackupConfig{Every: time.Hour}, State: schedule.State{Last: base}}
			}
		})
		st.Evaluate()
		var ages []string
		for _, c := range st.ChangeLog {
			age := fmt.Sprint(c.Age.Duration())
			if c.Time.IsZero() {
				age = "none"
			}
			ages = append(ages, c.Place+" "+age)
		}
		warnings := strings.Join(st.Warnings, "\n")
		if strings.Join(ages, ", ") != row.ages || len(st.Warnings) > 1 || !strings.Contains(warnings, row.warning) || row.warning == "" && warnings != "" {
			t.Errorf("%s: %q, %q", row.name, ages, warnings)
		}
	}
}
