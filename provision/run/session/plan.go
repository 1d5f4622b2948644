package session

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/applied"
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
	// LeftOut names the workers that the run goes on without.
	LeftOut []string         `json:"leftOut,omitempty"`
	reasons map[string]error // for LeftOut; not saved
	// Inputs holds a fingerprint of each input, by name: every inventory field, the bundle and
	// the pod network manifests.
	Inputs map[string]string `json:"inputs"`
	// Digest is the SHA-256 of all of the above.
	Digest string `json:"digest"`
	// Objects is set by a restore on the same masters. The digest leaves it out, because every write changes it.
	Objects *ObjectChanges `json:"objects,omitempty"`
	// Unapplied says which settings the run leaves to another command. The digest leaves it out, because it is no step.
	Unapplied string `json:"unapplied,omitempty"`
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
	if err := hideSecrets(&p.Plan); err != nil {
		return Plan{}, err
	}
	p.reasons = planner.Dropouts.LeftOut()
	p.LeftOut = slices.Sorted(maps.Keys(p.reasons))
	p.Digest, err = p.digest()
	return p, err
}

// hideSecrets must come before the digest, or a plan that the output has filtered would count as changed.
func hideSecrets(p *phase.Plan) error {
	data, err := json.Marshal(p)
	if hidden := redact.Bytes(data); err == nil && !bytes.Equal(hidden, data) {
		return json.Unmarshal(hidden, p)
	}
	return err
}

// RequireNoneLeftOut returns the error that a run of this plan would end with, if any.
func (p Plan) RequireNoneLeftOut() error { return leftOutError(dropouts(p.whyLeftOut())) }

func (p Plan) whyLeftOut() map[string]error {
	why := map[string]error{}
	for _, name := range p.LeftOut {
		why[name] = cmp.Or(p.reasons[name], errors.New("the saved plan leaves it out"))
	}
	return why
}

func (p Plan) digest() (string, error) {
	p.Digest, p.Objects, p.Unapplied = "", nil, ""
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
	var document applied.Document
	if err := json.Unmarshal(data, &document); err != nil {
		return nil, err
	}
	document.Settle()
	flatten(values, "", map[string]any(document))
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
	case at == "spec.containerd" || strings.HasSuffix(at, "].containerd") || strings.HasSuffix(at, "].kubeletConfiguration") || strings.HasPrefix(at, "spec.kubeadm."):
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
