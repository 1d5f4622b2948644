package verb

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ha-install/ha-install/inventory/duration"
)

// defaultWithin is the default of --within: a certificate that expires sooner is due.
const defaultWithin = 30 * duration.Day

// dayDuration is the value of a flag that counts in days: "30d".
type dayDuration time.Duration

func (d *dayDuration) Set(text string) error {
	parsed, err := duration.Parse(text)
	if err == nil {
		*d = dayDuration(parsed)
	}
	return err
}

func (d *dayDuration) Type() string { return "duration" }

func (d *dayDuration) String() string { return duration.Format(time.Duration(*d)) }

// longestWait stands for "forever". Verbs add to their time limits and multiply them, so a longer one could overflow.
const longestWait = 365 * duration.Day

// waitValue is the value of a flag that limits a wait.
type waitValue struct{ pflag.Value }

func (w waitValue) Set(text string) error {
	if strings.HasPrefix(text, "-") { // each verb says what it wants instead
		return w.Value.Set(text)
	}
	d, err := duration.Parse(text)
	if err != nil {
		return err
	}
	return w.Value.Set(min(d, longestWait).String())
}

// countValue is the value of a flag that takes a number. pflag alone reads 030 as the octal number 24.
type countValue struct{ pflag.Value }

func (c countValue) Set(text string) error {
	n, err := strconv.Atoi(text)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return errors.New("the number is too large")
	case err != nil:
		return errors.New("want a whole number")
	}
	return c.Value.Set(strconv.Itoa(n))
}

// readNumbersAlike makes the flags of c and of its verbs read durations and numbers in the same way.
func readNumbersAlike(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		switch _, inDays := f.Value.(*dayDuration); {
		case f.Value.Type() == "duration" && !inDays:
			f.Value = waitValue{f.Value}
		case f.Value.Type() == "int":
			f.Value = countValue{f.Value}
		}
	})
	for _, verb := range c.Commands() {
		readNumbersAlike(verb)
	}
}
