// Package duration reads lengths of time as people write them.
package duration

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

// Day ignores daylight saving time.
const Day = 24 * time.Hour

// MostDays is the number of whole days that a time.Duration can hold, about 292 years.
const MostDays = int(math.MaxInt64 / Day)

var (
	// ErrSyntax means that a text is no duration.
	ErrSyntax = errors.New("want a length of time such as 90s, 1h30m or 30d")
	// ErrTooLong means that a duration does not fit into a time.Duration.
	ErrTooLong = fmt.Errorf("it is too long; want at most %dd", MostDays)
)

// part is a number and its unit. A capital is no unit, because "1M" may mean a month.
var part = regexp.MustCompile(`^(\d+\.?\d*|\.\d+) *([a-zµμ]+) *`)

// unit is a multiple of one of Go's units.
type unit struct {
	times int64
	of    string
}

var units = map[string]unit{
	"ns": {1, "ns"}, "us": {1, "us"}, "µs": {1, "us"}, "μs": {1, "us"}, "ms": {1, "ms"},
	"s": {1, "s"}, "sec": {1, "s"}, "secs": {1, "s"}, "second": {1, "s"}, "seconds": {1, "s"},
	"m": {1, "m"}, "min": {1, "m"}, "mins": {1, "m"}, "minute": {1, "m"}, "minutes": {1, "m"},
	"h": {1, "h"}, "hour": {1, "h"}, "hours": {1, "h"},
	"d": {24, "h"}, "day": {24, "h"}, "days": {24, "h"},
}

// Parse reads what time.ParseDuration reads, and also days, words and spaces: "1.5h", "30d 12h", "2 days 3 hours".
// It uses all of the text or fails, and its result is never negative.
func Parse(text string) (time.Duration, error) {
	left := strings.TrimPrefix(strings.TrimSpace(text), "+")
	if left == "0" {
		return 0, nil
	}
	var sum time.Duration
	for {
		found := part.FindStringSubmatch(left)
		if found == nil {
			return 0, ErrSyntax
		}
		u, known := units[found[2]]
		if !known {
			return 0, ErrSyntax
		}
		d, err := time.ParseDuration(found[1] + u.of) // the pattern leaves only an overflow to fail on
		if err != nil || d > (math.MaxInt64-sum)/time.Duration(u.times) {
			return 0, ErrTooLong
		}
		sum += time.Duration(int64(d) * u.times)
		if left = left[len(found[0]):]; left == "" {
			return sum, nil
		}
	}
}

// Format writes a duration so that Parse reads it back: "12h0m0s", "30d", "30d12h0m0s".
func Format(d time.Duration) string {
	switch days, rest := d/Day, d%Day; {
	case days <= 0:
		return d.String()
	case rest == 0:
		return fmt.Sprintf("%dd", days)
	default:
		return fmt.Sprintf("%dd%s", days, rest)
	}
}
