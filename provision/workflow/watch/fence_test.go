package watch

import "testing"

func TestWhenTheFenceIsClosed(t *testing.T) {
	for name, row := range map[string]struct {
		standing
		closed, want bool
	}{
		"a healthy majority has other data":             {standing{outvoted: true}, false, true},
		"that majority is what a recovery has replaced": {standing{outvoted: true, rebuilt: true}, true, false},
		"an operation is at work on the members":        {standing{outvoted: true, locked: true}, false, false},
		"the repair has only begun":                     {standing{outvoted: true, locked: true}, true, true},
		"the repair has stopped the foreign member":     {standing{locked: true}, true, false},
		"the majority falls silent":                     {standing{}, true, true},
		"quorum is lost, and nobody was foreign":        {standing{}, false, false},
		"somebody has put the right data back":          {standing{agrees: true}, true, false},
	} {
		if got := shouldClose(row.standing, row.closed); got != row.want {
			t.Errorf("%s: closed is %t", name, got)
		}
	}
}
