package reboot

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/run/state"
)

func TestDecideTurns(t *testing.T) {
	hosts := []string{"a", "b"}
	// a has rebooted since the stored runs began.
	states := map[string]bootState{"a": {id: "a2"}, "b": {id: "b1"}}
	const firstFormat = `{"named":["a","b"],"turns":[{"host":"a","boot":"a1","finished":true},{"host":"b","boot":"b1"}]}`
	for name, row := range map[string]struct {
		stored string
		Options
		want string // the turns that are left, with their boot IDs
	}{
		"no record":                            {`{}`, Options{}, "a=a2 b=b1"},
		"no record, and none asks":             {`{}`, Options{IfNeeded: true}, ""},
		"the same command":                     {firstFormat, Options{}, "b=b1 resumed"},
		"now with updates":                     {firstFormat, Options{OSUpgrade: true}, "b=b1 a=a1"},
		"updates both times":                   {strings.Replace(firstFormat, "true", `true,"updated":true`, 1), Options{OSUpgrade: true}, "b=b1 resumed"},
		"now also those that did not ask":      {`{"named":["a","b"],"turns":[{"host":"b","boot":"b1"}]}`, Options{}, "b=b1 a=a2"},
		"now also one that was only updated":   {strings.Replace(firstFormat, "a1", "a2", 1), Options{}, "b=b1 a=a2"},
		"other hosts, one of them interrupted": {`{"named":["b"],"turns":[{"host":"b","boot":"b0"}]}`, Options{IfNeeded: true}, "b=b1"},
	} {
		var stored state.Reboot
		if err := json.Unmarshal([]byte(row.stored), &stored); err != nil {
			t.Fatal(err)
		}
		next := row.decideTurns(stored, hosts, hosts, states)
		var left []string
		for _, turn := range next.Turns {
			if !turn.Finished {
				left = append(left, fmt.Sprint(turn.Host, "=", turn.Boot))
			}
		}
		if next.stored {
			left = append(left, "resumed")
		}
		if got := strings.Join(left, " "); got != row.want {
			t.Errorf("%s: %q, want %q", name, got, row.want)
		}
	}
}
