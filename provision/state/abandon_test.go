package state

import (
	"testing"
	"time"
)

// TestANewNoteIsTheNewest whatever the clock says of the machine that writes it.
func TestANewNoteIsTheNewest(t *testing.T) {
	ahead := time.Now().Add(time.Hour)
	for says, first := range map[string]RestoreNote{
		"half done": {Token: "a", Began: ahead},
		"given up":  {Token: "a", Began: ahead, Abandoned: true},
	} {
		seen := map[string]Master{"cp-1": {Note: &first}, "cp-2": {}}
		DropSuperseded(seen)
		second := RestoreNote{Token: "b", Began: NextNoteTime(seen), Done: true}
		back := map[string]Master{"cp-1": {Note: &second}, "cp-3": {Note: &RestoreNote{Token: "a", Began: ahead}}}
		if DropSuperseded(back); back["cp-3"].Note != nil {
			t.Errorf("%s: the note of before is heeded when its master comes back", says)
		}
	}
}
