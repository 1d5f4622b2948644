package inventory

import (
	"strings"
	"testing"
	"time"
)

func withSchedule(t *testing.T, schedule string) string {
	t.Helper()
	return edit(t, base, "  software:\n", "  backup: {schedule: \""+schedule+"\", recipients: ["+aRecipient+"]}\n  software:\n")
}

func TestCronSchedulesAndTheirLongestGaps(t *testing.T) {
	for schedule, want := range map[string]time.Duration{
		"0 2 * * *": day, "0  2 * * *": day, "@daily": day, "@weekly": 7 * day, "* * * * *": time.Minute, "*/25 * * * *": 25 * time.Minute,
		"0 2,3 * * *": 23 * time.Hour, "0 1,23 * * *": 22 * time.Hour, "0 8-18 * * MON-fri": 62 * time.Hour, "0 0 1 * *": 31 * day, "0 0 31 * sun": 7 * day,
	} {
		b := mustParse(t, "f", withSchedule(t, schedule)).Spec.Backup
		if b.Every() != want || b.Cron() == "" || b.Keep != DefaultBackupKeep {
			t.Errorf("%q: every %s, want %s; cron %q, keep %d", schedule, b.Every(), want, b.Cron(), b.Keep)
		}
	}
}

func TestCronSchedulesThatAreRefused(t *testing.T) {
	for schedule, want := range map[string]string{
		"0 2 * *":                         "expected exactly 5 fields, found 4",
		"0 0 2 * * *":                     "expected exactly 5 fields, found 6",
		"6 h":                             "want an interval such as 6h",
		"0 24 * * *":                      "above maximum (23)",
		"0 2 * * 7":                       "day of week from 0 to 6",
		"*/0 * * * *":                     "should be a positive number",
		", 2 * * *":                       "no date matches it",
		"0 2 30 2 *":                      "no date matches it",
		"0 2 31 * *":                      "leaves 61 days between two backups",
		"0 2 29 2 *":                      "leaves 1461 days between two backups",
		"@every 6h":                       "an interval is written without @every",
		"@reboot":                         "unrecognized descriptor",
		"CRON_TZ=Europe/Berlin 0 2 * * *": "it has a time zone; want an interval such as 6h, or five cron fields in UTC",
		"TZ=UTC":                          "is not a duration",
	} {
		_, warnings, err := Parse("f", []byte(withSchedule(t, schedule)))
		if got := report(warnings, err); !strings.HasPrefix(got, "f:26:22: spec.backup.schedule: ") || !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", schedule, got, want)
		}
	}
}

func TestACalendarIsInUTC(t *testing.T) {
	calendar, err := ParseCalendar("0 2 * * mon-fri")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range [][3]string{ // now, last, next
		{"2026-11-23T02:00:00Z", "2026-11-23T02:00:00Z", "2026-11-24T02:00:00Z"},
		{"2026-11-23T01:59:59.9Z", "2026-11-20T02:00:00Z", "2026-11-23T02:00:00Z"},
		{"2026-11-23T07:00:00+05:30", "2026-11-20T02:00:00Z", "2026-11-23T02:00:00Z"},
	} {
		now, err := time.Parse(time.RFC3339, row[0])
		if err != nil {
			t.Fatal(err)
		}
		if got := [3]string{row[0], calendar.Last(now).Format(time.RFC3339), calendar.Next(now).Format(time.RFC3339)}; got != row {
			t.Errorf("got %q, want %q", got, row)
		}
	}
}
