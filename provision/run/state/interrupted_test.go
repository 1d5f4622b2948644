package state

import (
	"testing"
	"time"
)

func TestNewNoteIsNewestDespiteClockSkew(t *testing.T) {
	ahead := time.Now().Add(time.Hour)
	for name, first := range map[string]RestoreNote{
		"interrupted": {Token: "a", Began: ahead},
		"abandoned":   {Token: "a", Began: ahead, Abandoned: true},
	} {
		seen := map[string]Master{"cp-1": {Note: &first}, "cp-2": {}}
		DropSuperseded(seen)
		second := RestoreNote{Token: "b", Began: NextNoteTime(seen), Done: true}
		back := map[string]Master{"cp-1": {Note: &second}, "cp-3": {Note: &RestoreNote{Token: "a", Began: ahead}}}
		if DropSuperseded(back); back["cp-3"].Note != nil {
			t.Errorf("%s: the superseded note still counts when its master comes back", name)
		}
	}
}
