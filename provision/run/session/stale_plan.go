package session

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
)

// StalePlanError means that the approved plan no longer matches what would be done.
type StalePlanError struct{ Differ []string }

// maxDifferencesShown is how many differences the error lists.
const maxDifferencesShown = 12

func (e *StalePlanError) Error() string {
	shown := e.Differ
	if len(shown) > maxDifferencesShown {
		shown = append(slices.Clone(shown[:maxDifferencesShown]), fmt.Sprintf("and %d more", len(e.Differ)-maxDifferencesShown))
	}
	return "the plan is out of date; nothing was changed\nwhy: " + strings.Join(shown, "\n     ") +
		"\nrun: review and approve a new plan: the same command on a terminal, ha-install plan INVENTORY, or ha-install upgrade --plan INVENTORY"
}

// CheckUnchanged returns a *StalePlanError if now differs from p.
func (p Plan) CheckUnchanged(now Plan) error {
	if p.Digest == now.Digest {
		return nil
	}
	var differ []string
	if p.Cluster != now.Cluster {
		differ = append(differ, fmt.Sprintf("the plan is for cluster %s, but the inventory is for %s", p.Cluster, now.Cluster))
	}
	differ = append(differ, differentInputs(p.Inputs, now.Inputs)...)
	differ = append(differ, differentSteps(p.Steps, now.Steps)...)
	if len(differ) == 0 {
		differ = append(differ, "the order of the steps has changed; another release may have made the plan")
	}
	return &StalePlanError{differ}
}

func differentInputs(then, now map[string]string) []string {
	all := maps.Clone(then)
	maps.Copy(all, now)
	var differ []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		_, was := then[name]
		_, is := now[name]
		what := "has changed"
		switch {
		case was && is && then[name] == now[name]:
			continue
		case !was:
			what = "was added"
		case !is:
			what = "was removed"
		}
		if prefix, field, ok := strings.Cut(name, "]."); ok && hostAddedOrRemoved(then, now, prefix) {
			if field != "name" { // one line for the whole host
				continue
			}
			name = prefix + "]"
		}
		differ = append(differ, name+" "+what)
	}
	return differ
}

// hostAddedOrRemoved reports whether a host is in only one of the two sets of inputs.
func hostAddedOrRemoved(then, now map[string]string, prefix string) bool {
	_, was := then[prefix+"].name"]
	_, is := now[prefix+"].name"]
	return was != is
}

func differentSteps(then, now []phase.PlannedStep) []string {
	key := func(steps []phase.PlannedStep) (ids []string, by map[string]phase.PlannedStep) {
		by, seen := map[string]phase.PlannedStep{}, map[string]int{}
		for _, s := range steps {
			id := s.ID()
			if seen[id]++; seen[id] > 1 {
				id = fmt.Sprintf("%s (%d)", id, seen[id])
			}
			ids, by[id] = append(ids, id), s
		}
		return ids, by
	}
	ids, was := key(then)
	nowIDs, is := key(now)
	for _, id := range nowIDs {
		if _, ok := was[id]; !ok {
			ids = append(ids, id)
		}
	}
	var differ []string
	for _, id := range ids {
		before, ok1 := was[id]
		after, ok2 := is[id]
		switch {
		case !ok1 || !ok2 || before.State != after.State:
			differ = append(differ, fmt.Sprintf("%s: %s then, %s now", id, stateText(before, ok1), stateText(after, ok2)))
		default:
			if name := differentChange(before.Changes, after.Changes); name != "" {
				differ = append(differ, id+": a different change to "+name)
			}
		}
	}
	return differ
}

func stateText(s phase.PlannedStep, there bool) string {
	if !there {
		return "no step"
	}
	return map[phase.State]string{
		phase.AlreadyDone: "done", phase.ToChange: "to change", phase.NotKnown: "not known",
		phase.GateOnly: "a gate",
	}[s.State]
}

// differentChange names the first change in which two steps differ.
func differentChange(a, b []phase.Change) string {
	for i := range max(len(a), len(b)) {
		switch {
		case i >= len(a):
			return b[i].Name
		case i >= len(b):
			return a[i].Name
		}
		x, err1 := fingerprintOf(a[i])
		y, err2 := fingerprintOf(b[i])
		if x != y || err1 != nil || err2 != nil {
			return b[i].Name
		}
	}
	return ""
}
