package sim

import (
	"maps"
	"slices"
)

// Scripts returns the text of every script that has an imitation.
func (w *World) Scripts() []string {
	return slices.Concat(slices.Collect(maps.Keys(w.script)), slices.Collect(maps.Keys(w.steps)), slices.Collect(maps.Keys(w.talks)))
}
