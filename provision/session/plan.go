package session

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/phase"
)

// The apiVersion and kind of a saved plan.
const (
	PlanAPIVersion = "ha-install.io/v1alpha1"
	PlanKind       = "Plan"
)

// Plan is what a workflow would do from the observed state. It holds no secrets, and two plans
// of the same state are equal.
type Plan struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Cluster    string `json:"cluster"`
	phase.Plan
	// Inputs holds a fingerprint of each input, by name: every inventory field, the bundle and
	// the pod network manifests.
	Inputs map[string]string `json:"inputs"`
	// Digest is the SHA-256 of all of the above.
	Digest string `json:"digest"`
}

// newPlan walks the stages of a workflow without changing anything. more returns the inputs
// besides the inventory; it may be nil.
func newPlan(ctx context.Context, c *inventory.Cluster, more func() (map[string]any, error), planner phase.Planner, stages []phase.Stage) (p Plan, err error) {
	p = Plan{APIVersion: PlanAPIVersion, Kind: PlanKind, Cluster: c.Metadata.Name}
	values := map[string]any{}
	if more != nil {
		if values, err = more(); err != nil {
			return Plan{}, err
		}
	}
	if p.Inputs, err = inputFingerprints(c, values); err != nil {
		return Plan{}, err
	}
	if p.Plan, err = planner.Make(ctx, stages); err != nil {
		return Plan{}, err
	}
	p.Digest, err = p.digest()
	return p, err
}

func (p Plan) digest() (string, error) {
	p.Digest = ""
	return fingerprintOf(p)
}

// ReadPlan parses a saved JSON plan and verifies its digest.
func ReadPlan(data []byte) (Plan, error) {
	var p Plan
	data, err := usertext.JSON(data)
	if err == nil {
		err = json.Unmarshal(data, &p)
	}
	if err != nil {
		return p, fmt.Errorf("not a plan: %w", err)
	}
	if p.APIVersion != PlanAPIVersion || p.Kind != PlanKind {
		return p, fmt.Errorf("not a plan: found %s of %s, expected %s of %s", p.Kind, p.APIVersion, PlanKind, PlanAPIVersion)
	}
	digest, err := p.digest()
	if err == nil && digest != p.Digest {
		err = fmt.Errorf("the plan was changed after it was made: its digest is %.12s, but the file records %.12s", digest, p.Digest)
	}
	return p, err
}

func fingerprintOf(v any) (string, error) {
	data, err := json.Marshal(v)
	digest := sha256.Sum256(data)
	return hex.EncodeToString(digest[:]), err
}

// inputFingerprints fingerprints every input. It hashes each raw field as a whole, because a single
// value in it may be a guessable secret.
func inputFingerprints(c *inventory.Cluster, values map[string]any) (map[string]string, error) {
	data, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	var document any
	if err := json.Unmarshal(data, &document); err != nil {
		return nil, err
	}
	flatten(values, "", document)
	inputs := map[string]string{}
	for name, value := range values {
		sum, err := fingerprintOf(value)
		if err != nil {
			return nil, err
		}
		inputs[name] = sum[:16]
	}
	return inputs, nil
}

// flatten stores every field of a document under its path. It keys hosts by name, so
// adding one does not change the paths of the others.
func flatten(into map[string]any, at string, value any) {
	m, isMap := value.(map[string]any)
	list, isList := value.([]any)
	switch {
	case at == "spec.containerd" || strings.HasPrefix(at, "spec.kubeadm."):
		into[at] = value
	case isMap:
		for key, v := range m {
			flatten(into, strings.TrimPrefix(at+"."+key, "."), v)
		}
	case isList && at == "spec.hosts":
		for _, v := range list {
			h, _ := v.(map[string]any)
			flatten(into, fmt.Sprintf("%s[%v]", at, h["name"]), v)
		}
	default:
		into[at] = value
	}
}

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
