package snapshot

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Moment is a point in a cluster's past. Exactly one of Latest, Revision and Time is set.
type Moment struct {
	Latest   bool
	Revision int64
	Time     time.Time
	Text     string // as the operator wrote it
}

// MomentForms lists the ways to write a moment.
const MomentForms = `"14:05", "yesterday 14:05:30", "2026-11-23 14:05 UTC", "2026-11-23T14:05:30+01:00", "10m ago", a revision, or latest`

// ParseMoment reads one of MomentForms. A time without a zone is in the zone of now.
func ParseMoment(text string, now time.Time) (Moment, error) {
	m := Moment{Text: text}
	words := strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if m.Latest = words == "LATEST"; m.Latest {
		return m, nil
	}
	if n, err := strconv.ParseUint(words, 10, 62); err == nil && n > 0 {
		m.Revision = int64(n)
		return m, nil
	}
	var err error
	if span, relative := strings.CutSuffix(words, " AGO"); relative {
		m.Time, err = parseAgo(span, now)
	} else {
		m.Time, err = parseClock(words, now)
	}
	switch {
	case err != nil:
		return Moment{}, fmt.Errorf("%q: %w", text, err)
	case m.Time.After(now):
		return Moment{}, fmt.Errorf("%q is %s, which is in the future; for the newest change, write latest", text, stamp(m.Time))
	}
	return m, nil
}

var errNoMoment = errors.New("want " + MomentForms)

var (
	spanPart = regexp.MustCompile(`^(\d{1,5}) ?(?:(S)(?:ECS?|ECONDS?)?|(M)(?:INS?|INUTES?)?|(H)(?:OURS?)?|(D)(?:AYS?)?)(?: ?(\d.*))?$`)
	spanUnit = map[string]time.Duration{"S": time.Second, "M": time.Minute, "H": time.Hour, "D": 24 * time.Hour}
)

// parseAgo reads "1H30M" or "2 DAYS 3 HOURS".
func parseAgo(span string, now time.Time) (time.Time, error) {
	for {
		part := spanPart.FindStringSubmatch(span)
		if part == nil {
			return time.Time{}, errNoMoment
		}
		n, _ := strconv.Atoi(part[1]) // five digits fit
		now = now.Add(-time.Duration(n) * spanUnit[strings.Join(part[2:6], "")])
		if span = part[6]; span == "" {
			return now, nil
		}
	}
}

// clockTime has a day, an hour, a minute, seconds and a zone. It also matches the name of a backup.
var clockTime = regexp.MustCompile(`^(?:(TODAY|YESTERDAY|\d{4}-\d\d-\d\d)[ T])?(\d\d?)[:-](\d\d)(?:[:-](\d\d(?:\.\d+)?))? ?(Z|UTC|[+-]\d\d(?::?\d\d)?)?$`)

// parseClock takes a time without a day as the last one that has passed.
func parseClock(words string, now time.Time) (time.Time, error) {
	part := clockTime.FindStringSubmatch(words)
	if part == nil || strings.Contains(words, ":"+part[3]+"-"+part[4]) && part[4] != "" { // "14:05-05" could have seconds or a zone
		return time.Time{}, errNoMoment
	}
	day, zone := part[1], part[5]
	switch zone {
	case "":
	case "Z", "UTC":
		now = now.UTC()
	default:
		offset, err := time.Parse("-0700", (strings.ReplaceAll(zone, ":", "") + "00")[:5])
		if err != nil {
			return time.Time{}, errNoMoment
		}
		_, seconds := offset.Zone()
		now = now.In(time.FixedZone(zone, seconds))
	}
	clock := fmt.Sprintf("%02s:%s:%02s", part[2], part[3], part[4])
	switch day {
	case "TODAY":
		day = now.Format(time.DateOnly)
	case "YESTERDAY":
		day = now.AddDate(0, 0, -1).Format(time.DateOnly)
	case "":
		if day = now.Format(time.DateOnly); clock > now.Format(time.TimeOnly+".000") {
			day = now.AddDate(0, 0, -1).Format(time.DateOnly)
		}
	}
	t, err := time.ParseInLocation(time.DateTime, day+" "+clock, now.Location())
	if err != nil {
		return t, errors.New("there is no such day or time")
	}
	if t.Format("15:04") != clock[:5] || t.Add(time.Hour).Hour() == t.Hour() || t.Add(-time.Hour).Hour() == t.Hour() {
		return t, errors.New("the clocks were changed in that hour; add the zone, such as +01:00 or UTC")
	}
	return t, nil
}

// stamp writes a time so that ParseMoment reads it back.
func stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
