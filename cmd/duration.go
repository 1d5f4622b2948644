package cmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/cmd/format"
)

// defaultWithin is the default of --within: a certificate that expires sooner is due.
const defaultWithin = 30 * 24 * time.Hour

// dayDuration is a duration that also understands days: "30d".
type dayDuration time.Duration

func (d *dayDuration) Set(text string) error {
	n, unit := 0, ""
	if _, err := fmt.Sscanf(text, "%d%s", &n, &unit); err == nil && unit == "d" && n >= 0 {
		*d = dayDuration(time.Duration(n) * 24 * time.Hour)
		return nil
	}
	v, err := time.ParseDuration(text)
	if err != nil || v < 0 {
		return errors.New("want a number of days (30d) or a duration (12h)")
	}
	*d = dayDuration(v)
	return nil
}

func (d *dayDuration) Type() string { return "duration" }

func (d *dayDuration) String() string { return format.Days(time.Duration(*d)) }
