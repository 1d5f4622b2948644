package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory/duration"
	"github.com/ha-install/ha-install/provision/base/failure"
)

// Moment is a point in a cluster's past. Exactly one of Latest, Revision and Time is set.
type Moment struct {
	Latest   bool
	Revision int64
	Time     time.Time
	Text     string // as the operator wrote it

	clock time.Time // what the digits of Revision mean as a time of day, as 1405 does; zero if they are none
}

// MomentForms lists the ways to write a moment.
const MomentForms = `"14:05", "2:05pm", "yesterday 14:05:30", "2026-11-23 14:05 UTC", "2026-11-23T14:05:30+01:00", "10m ago", ` +
	`a revision such as r4711, or latest`

var (
	revisionNumber = regexp.MustCompile(`^(R|REV|REVISION)? ?(\d+)$`)
	// bareClock is a time of day without its colon.
	bareClock = regexp.MustCompile(`^([01]?\d|2[0-3])([0-5]\d)?$`)
)

// ParseMoment reads one of MomentForms. A time without a zone is in the zone of now.
func ParseMoment(text string, now time.Time) (Moment, error) {
	m := Moment{Text: text}
	words := strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if m.Latest = words == "LATEST"; m.Latest {
		return m, nil
	}
	var err error
	span, relative := strings.CutSuffix(words, " AGO")
	_, notASpan := duration.Parse(text) // not in capitals, in which "1M" would be a minute
	switch part := revisionNumber.FindStringSubmatch(words); {
	case part != nil:
		err = m.setRevision(part[2], part[1] == "", now)
	case relative, !errors.Is(notASpan, duration.ErrSyntax) && !strings.HasPrefix(words, "+"):
		m.Time, err = parseAgo(span, now)
	default:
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

// setRevision reads the digits of a revision. If they stand alone, they may be a time too.
func (m *Moment) setRevision(digits string, alone bool, now time.Time) error {
	n, err := strconv.ParseUint(digits, 10, 62)
	if err != nil || n == 0 {
		return errNoMoment
	}
	m.Revision = int64(n)
	part := bareClock.FindStringSubmatch(digits)
	if !alone || part == nil {
		return nil
	}
	hour, _ := strconv.Atoi(part[1]) // the pattern has checked both
	minute, _ := strconv.Atoi(cmp.Or(part[2], "0"))
	if m.clock = time.Date(now.Year(), now.Month(), now.Day(), hour, minute, 0, 0, now.Location()); m.clock.After(now) {
		m.clock = m.clock.AddDate(0, 0, -1)
	}
	return nil
}

// requireOneMeaning refuses a revision such as 1405 if the cluster's past also has 14:05. A cluster that is younger than
// that time can only be asked for the revision.
func (l *Log) requireOneMeaning(m Moment) error {
	if m.clock.IsZero() {
		return nil
	}
	clock := m.clock.Format("15:04")
	if !slices.ContainsFunc(l.eligible(), func(h logHistory) bool { return h.start.Before(m.clock) }) {
		l.options.Tell(fmt.Sprintf("took %s as a revision, because the backups and the log begin after %s", m.Text, clock))
		return nil
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("--at %s may be a time or a revision", m.Text), Why: "the cluster's past includes " + stamp(m.clock),
		Run: fmt.Sprintf("the same command with --at %s for the time, or with --at r%d for the revision", clock, m.Revision),
	}
}

var errNoMoment = errors.New("want " + MomentForms)

// parseAgo reads "1H30M" or "2 DAYS 3 HOURS".
func parseAgo(span string, now time.Time) (time.Time, error) {
	d, err := duration.Parse(strings.ToLower(span))
	if errors.Is(err, duration.ErrSyntax) {
		err = errNoMoment
	}
	return now.Add(-d), err
}

// requireLocalZone fails if TZ names a zone that cannot be loaded. Go then uses UTC, and says nothing.
func requireLocalZone() error {
	name := strings.TrimPrefix(os.Getenv("TZ"), ":")
	_, err := time.LoadLocation(name)
	if filepath.IsAbs(name) {
		data, _ := os.ReadFile(name) // without data, it cannot be loaded either
		_, err = time.LoadLocationFromTZData(name, data)
	}
	if err != nil && name != "UTC0" {
		return fmt.Errorf("this machine does not know the zone TZ=%s; set TZ to a name such as Europe/Berlin, or add the zone, such as +01:00 or UTC", name)
	}
	return nil
}

// halfDayTime is a time such as "2:05PM" or "2 PM", with what stands around it.
var halfDayTime = regexp.MustCompile(`^(.*[ T])?(0?[1-9]|1[0-2])(:\d\d(?::\d\d)?)? ?([AP])M( .*)?$`)

// in24Hours rewrites a time with AM or PM. It leaves all other words alone.
func in24Hours(words string) string {
	part := halfDayTime.FindStringSubmatch(words)
	if part == nil {
		return words
	}
	hour, _ := strconv.Atoi(part[2]) // the pattern has checked it
	if hour %= 12; part[4] == "P" {
		hour += 12
	}
	return part[1] + strconv.Itoa(hour) + cmp.Or(part[3], ":00") + part[5]
}

// clockTime has a day, an hour, a minute, seconds and a zone. It also matches the name of a backup.
var clockTime = regexp.MustCompile(`^(?:(TODAY|YESTERDAY|\d{4}-\d\d-\d\d)[ T])?(\d\d?)[:-](\d\d)(?:[:-](\d\d(?:\.\d+)?))? ?(Z|UTC|[+-]\d\d(?::?\d\d)?)?$`)

// parseClock takes a time without a day as the last one that has passed.
func parseClock(words string, now time.Time) (time.Time, error) {
	words = in24Hours(words)
	part := clockTime.FindStringSubmatch(words)
	if part == nil || strings.Contains(words, ":"+part[3]+"-"+part[4]) && part[4] != "" { // "14:05-05" could have seconds or a zone
		return time.Time{}, errNoMoment
	}
	day, zone := part[1], part[5]
	switch zone {
	case "":
		if err := requireLocalZone(); err != nil && now.Location() == time.Local {
			return time.Time{}, err
		}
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
