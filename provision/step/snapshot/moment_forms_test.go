package snapshot

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
)

var threeOClock = time.Date(2026, 11, 23, 15, 0, 0, 0, time.UTC)

func TestMomentsWithDaysFractionsAndHalfDays(t *testing.T) {
	for text, want := range map[string]string{
		"1d":                    "2026-11-22T15:00:00.000Z",
		"10m":                   "2026-11-23T14:50:00.000Z",
		"1.5h ago":              "2026-11-23T13:30:00.000Z",
		"1d 12h ago":            "2026-11-22T03:00:00.000Z",
		"2:05pm":                "2026-11-23T14:05:00.000Z",
		"2 PM":                  "2026-11-23T14:00:00.000Z",
		"12:30am":               "2026-11-23T00:30:00.000Z",
		"12:30 pm":              "2026-11-23T12:30:00.000Z",
		"yesterday 11:05:30pm":  "2026-11-22T23:05:30.000Z",
		"2026-11-20 2pm +01:00": "2026-11-20T13:00:00.000Z",

		"14:05pm":     "want ",
		"0am":         "want ",
		"1M":          "want ",
		"+5m":         "want ",
		"999999d":     "too long",
		"999999d ago": "too long",
	} {
		m, err := ParseMoment(text, threeOClock)
		if err == nil && stamp(m.Time) != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q is %s, %v; want %s", text, stamp(m.Time), err, want)
		}
	}
}

func TestHalfDayTimesReadBack(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 1000 {
		want := threeOClock.Add(-time.Duration(random.IntN(24*60)) * time.Minute)
		text := want.Format([]string{"3:04pm", "03:04 PM", "3:04:05pm UTC", "2006-01-02 3:04PM"}[random.IntN(4)])
		if m, err := ParseMoment(text, threeOClock); err != nil || !m.Time.Equal(want) {
			t.Fatalf("%s is %s, %v", text, m.Time, err)
		}
	}
}

func TestAnUnknownZoneIsNotUTC(t *testing.T) {
	now := threeOClock.Local()
	for zone, known := range map[string]bool{"": true, "UTC": true, ":Europe/Berlin": true, "Europe/Berln": false, "CET-1CEST": false, "/no/such/file": false} {
		t.Setenv("TZ", zone)
		if _, err := ParseMoment("10:05", now); (err == nil) != known {
			t.Errorf("TZ=%s: %v", zone, err)
		}
		for _, text := range []string{"10:05 UTC", "10m ago", "latest", "4711"} {
			if _, err := ParseMoment(text, now); err != nil {
				t.Errorf("TZ=%s does not matter for %s: %v", zone, text, err)
			}
		}
	}
}

func TestARevisionThatMayBeATime(t *testing.T) {
	for _, row := range []struct {
		at   string
		age  time.Duration // of the only backup
		want string
	}{
		{"1405", 2 * time.Hour, "--at 14:05 for the time, or with --at r1405 for the revision"},
		{"0905", 8 * time.Hour, "--at 09:05 for the time"},
		{"2330", 20 * time.Hour, "--at 23:30 for the time"},
		{"14", 2 * time.Hour, "--at 14:00 for the time"},
		{"1405", 10 * time.Minute, "took 1405 as a revision"},
		{"r1405", 2 * time.Hour, "revision 1405 cannot be reached"},
		{"revision 1405", 2 * time.Hour, "revision 1405 cannot be reached"},
		{"1475", 2 * time.Hour, "revision 1475 cannot be reached"},
		{"140530", 2 * time.Hour, "revision 140530 cannot be reached"},
	} {
		var told string
		l := &Log{archive: new(changelog.Archive), bases: []*logBase{{Entry: backup.Entry{Manifest: backup.Manifest{Time: threeOClock.Add(-row.age)}}}}}
		l.options.Tell = func(text string) { told += text }
		m, err := ParseMoment(row.at, threeOClock)
		if err == nil {
			_, err = l.BackupAt(t.Context(), m, t.TempDir())
		}
		if got := fmt.Sprint(told, err); !strings.Contains(got, row.want) {
			t.Errorf("--at %s with a backup that is %s old: %s", row.at, row.age, got)
		}
	}
}
