package snapshot

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestMomentsAsPeopleTypeThem(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 11, 23, 15, 0, 0, 0, berlin) // 14:00 UTC
	for text, want := range map[string]string{
		"14:05":                       "2026-11-23T13:05:00.000Z",
		"9:05:30":                     "2026-11-23T08:05:30.000Z",
		"15:00":                       "2026-11-23T14:00:00.000Z",
		"23:50":                       "2026-11-22T22:50:00.000Z",
		"13:59 utc":                   "2026-11-23T13:59:00.000Z",
		"Yesterday  14:05":            "2026-11-22T13:05:00.000Z",
		"today 01:00":                 "2026-11-23T00:00:00.000Z",
		"2026-07-01 12:00":            "2026-07-01T10:00:00.000Z",
		"2026-11-23 12:00:01.250Z":    "2026-11-23T12:00:01.250Z",
		"2026-11-23T08:00:00-05:00":   "2026-11-23T13:00:00.000Z",
		"2026-11-23 08:00 -05":        "2026-11-23T13:00:00.000Z",
		"2026-11-23 12:00 +0530":      "2026-11-23T06:30:00.000Z",
		"2026-11-23T04-26-01Z":        "2026-11-23T04:26:01.000Z",
		"10m ago":                     "2026-11-23T13:50:00.000Z",
		"1h30m ago":                   "2026-11-23T12:30:00.000Z",
		"2 days 1 hour 5 seconds ago": "2026-11-21T12:59:55.000Z",
		"2026-10-25 02:30+02:00":      "2026-10-25T00:30:00.000Z",

		"2026-10-25 02:30": "the clocks were changed",
		"2026-03-29 02:30": "the clocks were changed",
		"today 15:01":      "in the future",
		"2026-02-30 10:00": "no such day",
		"25:00":            "no such day",
		"08:00-05":         "want ",
		"2026-11-23":       "want ",
		"10m 5":            "want ",
		"3 months ago":     "want ",
		"0":                "want ",
		"":                 "want ",
	} {
		m, err := ParseMoment(text, now)
		if err == nil && stamp(m.Time) != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q is %s, %v; want %s", text, stamp(m.Time), err, want)
		}
	}
	for text, want := range map[string]Moment{"latest": {Latest: true, Text: "latest"}, "4711": {Revision: 4711, Text: "4711"}} {
		if m, err := ParseMoment(text, now); err != nil || m != want {
			t.Errorf("%q is %+v, %v", text, m, err)
		}
	}
}

// A printed time reads back as itself, and no mangled one lies in the future.
func TestPrintedMomentsReadBack(t *testing.T) {
	random, now := rand.New(rand.NewPCG(1, 2)), time.Date(2026, 11, 23, 15, 0, 0, 0, time.FixedZone("", -7*3600))
	for range 2000 {
		want := now.Add(-time.Duration(random.Int64N(1e11)) * time.Millisecond)
		text := []byte(stamp(want))
		if m, err := ParseMoment(string(text), now); err != nil || !m.Time.Equal(want) {
			t.Fatalf("%s is %s, %v", text, m.Time, err)
		}
		text[random.IntN(len(text))] = "0189-+:. TZ"[random.IntN(11)]
		if m, err := ParseMoment(string(text[random.IntN(12):]), now); err == nil && m.Time.After(now) {
			t.Fatalf("%s is %s", m.Text, m.Time)
		}
	}
}
