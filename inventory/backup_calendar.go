package inventory

import (
	"errors"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

const day = 24 * time.Hour

// calendarEpoch starts the 28 years after which dates fall on the same weekdays again.
var calendarEpoch = time.Date(2001, time.January, 1, 0, 0, 0, 0, time.UTC)

// Calendar is the set of times that a cron expression names. It is always in UTC: daylight
// saving time would skip or repeat a nightly backup, and hosts may have different zones.
type Calendar struct{ times *cron.SpecSchedule }

// ParseCalendar reads five cron fields or a name such as @daily, as a Kubernetes CronJob does.
func ParseCalendar(expression string) (*Calendar, error) {
	if strings.Contains(expression, "TZ=") {
		return nil, errors.New("it has a time zone")
	}
	parsed, err := cron.ParseStandard(expression)
	if err != nil {
		return nil, err
	}
	times, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return nil, errors.New("an interval is written without @every")
	}
	times.Location = time.UTC
	if times.Minute == 0 || times.Hour == 0 || times.Next(calendarEpoch).IsZero() {
		return nil, errors.New("no date matches it")
	}
	return &Calendar{times}, nil
}

// Next returns the first time after t.
func (c *Calendar) Next(t time.Time) time.Time { return c.times.Next(t).UTC() }

// Last returns the latest time that is not after t.
func (c *Calendar) Last(t time.Time) time.Time {
	back := time.Minute
	for c.Next(t.Add(-back)).After(t) {
		back *= 2
	}
	last := c.Next(t.Add(-back))
	for next := c.Next(last); !next.After(t); next = c.Next(next) {
		last = next
	}
	return last
}

// longestGap returns the longest time between two neighbouring times. All matching days have the
// same times, so it walks through one day, and then from day to day.
func (c *Calendar) longestGap() (longest time.Duration) {
	first := c.Next(calendarEpoch.Add(-time.Second))
	last := first
	for next := c.Next(last); next.Truncate(day).Equal(first.Truncate(day)); next = c.Next(next) {
		longest, last = max(longest, next.Sub(last)), next
	}
	span := last.Sub(first)
	for end := calendarEpoch.AddDate(28, 0, 0); last.Before(end); {
		next := c.Next(last)
		longest, last = max(longest, next.Sub(last)), next.Add(span)
	}
	return longest
}
