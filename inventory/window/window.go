// Package window reads maintenance windows, as reboot and the renewal of certificates take them.
package window

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Window is a time of day on some days of the week. Its zero value is always open.
type Window struct {
	text     string
	days     [7]bool // on which it opens, by time.Weekday
	from, to int     // minutes after midnight; to is the next day's if it is not greater
}

var windowForm = regexp.MustCompile(`^([a-z ,-]*?)[ ,]*(\d\d?)(?:[:.](\d\d))? *- *(\d\d?)(?:[:.](\d\d))?$`)

// Parse reads "22:00-04:00", "Sat,Sun 2-5" or "Mon-Fri 01:30-03:00". "" is always open.
func Parse(text string) (Window, error) {
	w := Window{text: strings.TrimSpace(text)}
	if w.text == "" {
		return w, nil
	}
	m := windowForm.FindStringSubmatch(strings.ReplaceAll(strings.ToLower(w.text), "–", "-"))
	if m == nil {
		return w, fmt.Errorf(`%q is no window; write "22:00-04:00" or "Sat,Sun 02:00-05:00"`, text)
	}
	w.from, w.to = minutes(m[2], m[3]), minutes(m[4], m[5])
	if w.from < 0 || w.to < 0 || w.from == w.to || w.from == 24*60 {
		return w, fmt.Errorf("%q needs two different times from 00:00 to 24:00", text)
	}
	return w, w.openOn(cmp.Or(m[1], "sun-sat"))
}

// minutes returns -1 for a time that no day has.
func minutes(hour, minute string) int {
	h, _ := strconv.Atoi(hour)
	m, _ := strconv.Atoi(minute) // 0 if empty
	if m > 59 || 60*h+m > 24*60 {
		return -1
	}
	return 60*h + m
}

var spacedDash = regexp.MustCompile(` *- *`)

func (w *Window) openOn(days string) error {
	for span := range strings.FieldsFuncSeq(spacedDash.ReplaceAllString(days, "-"), func(c rune) bool { return c == ',' || c == ' ' }) {
		first, last, isRange := strings.Cut(span, "-")
		if !isRange {
			last = first
		}
		from, to := weekday(first), weekday(last)
		if from < 0 || to < 0 {
			return fmt.Errorf("%q is no day; write Mon, Tue, Wed, Thu, Fri, Sat or Sun", span)
		}
		for w.days[from] = true; from != to; w.days[from] = true {
			from = (from + 1) % 7
		}
	}
	return nil
}

// weekday takes two letters or more of a day's name. It returns -1 for anything else.
func weekday(name string) time.Weekday {
	for day := range time.Weekday(7) {
		if len(name) >= 2 && strings.HasPrefix(strings.ToLower(day.String()), name) {
			return day
		}
	}
	return -1
}

// Contains reports whether the window is open, by the wall clock of t's zone.
func (w Window) Contains(t time.Time) bool {
	now, today, yesterday := 60*t.Hour()+t.Minute(), w.days[t.Weekday()], w.days[(t.Weekday()+6)%7]
	switch {
	case w.text == "":
		return true
	case w.from < w.to:
		return today && w.from <= now && now < w.to
	}
	return today && w.from <= now || yesterday && now < w.to
}

// Length is how long the window stays open each time.
func (w Window) Length() time.Duration {
	if w.from < w.to {
		return time.Duration(w.to-w.from) * time.Minute
	}
	return time.Duration(w.to+24*60-w.from) * time.Minute
}

func (w Window) String() string { return w.text }
