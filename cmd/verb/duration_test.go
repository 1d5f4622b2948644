package verb

import (
	"slices"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ha-install/ha-install/inventory/duration"
	"github.com/ha-install/ha-install/provision/backup"
)

func TestNoFlagDropsOrOverflowsANumber(t *testing.T) {
	durations := map[string]time.Duration{"1d": duration.Day, "30d 12h": 732 * time.Hour, "1.5h": 90 * time.Minute}
	checked := map[string]int{}
	var check func(*cobra.Command)
	check = func(c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			name := c.CommandPath() + " --" + f.Name
			checked[f.Value.Type()]++
			switch f.Value.Type() {
			case "int":
				if err := f.Value.Set("030"); err != nil || f.Value.String() != "30" {
					t.Errorf("%s 030 is %s, %v", name, f.Value, err)
				}
			case "duration":
				for text, want := range durations {
					err := f.Value.Set(text)
					if got, _ := duration.Parse(f.Value.String()); err != nil || got != want {
						t.Errorf("%s %s is %s, %v", name, text, f.Value, err)
					}
				}
				if slices.ContainsFunc([]string{"999999d", "30d 12"}, func(text string) bool { return f.Value.Set(text) == nil }) {
					t.Errorf("%s takes a wrong text for %s", name, f.Value)
				}
			}
		})
		for _, verb := range c.Commands() {
			check(verb)
		}
	}
	check(newRoot())
	if checked["int"] < 5 || checked["duration"] < 30 {
		t.Errorf("checked only %v", checked)
	}
}

// status multiplies its limit, which must not wrap around into no time at all.
func TestAWaitForeverStaysLong(t *testing.T) {
	status, _, err := newRoot().Find([]string{"status"})
	if err == nil {
		err = status.Flags().Set("timeout", "2562047h")
	}
	if got, _ := status.Flags().GetDuration("timeout"); err != nil || got != longestWait {
		t.Errorf("%s, %v", got, err)
	}
}

func TestPruneKeepsAllForVeryManyDays(t *testing.T) {
	file := writeInventory(t, nil)
	var made []string
	for days := range 4 {
		made = append(made, putBackup(t, file, time.Now().AddDate(0, 0, -9*days), ""))
	}
	for _, days := range []string{"999999", "106752", "213504", "9223372036854775807", "030"} {
		code, out, errOut := run(t, "", "backup", "prune", "--keep-days", days, file)
		if code != 0 || slices.ContainsFunc(made, func(path string) bool { return backup.Read(path).Err != nil }) {
			t.Fatalf("--keep-days %s: exit %d\n%s%s", days, code, out, errOut)
		}
	}
}
