package restore

import (
	"maps"
	"slices"

	"github.com/ha-install/ha-install/provision/run/state"
)

// resumableNote returns the note of an interrupted run with the same snapshot and masters, or
// nil. The newest note wins, because it superseded the older ones.
func resumableNote(notes map[string]state.RestoreNote, sum, cluster string) *state.RestoreNote {
	var newest *state.RestoreNote
	for _, name := range slices.Sorted(maps.Keys(notes)) {
		n := notes[name]
		if n.Done || n.SHA256 != sum || n.Cluster != cluster {
			continue
		}
		if newest == nil || n.Began.After(newest.Began) {
			newest = &n
		}
	}
	return newest
}

// completedNote returns the note of a restore of this snapshot that finished on every
// master, or nil.
func completedNote(notes map[string]state.RestoreNote, masters int, sum string) *state.RestoreNote {
	var first *state.RestoreNote
	for _, name := range slices.Sorted(maps.Keys(notes)) {
		n := notes[name]
		if !n.Done || n.SHA256 != sum || first != nil && n.Token != first.Token {
			return nil
		}
		first = &n
	}
	if len(notes) < masters {
		return nil
	}
	return first
}
