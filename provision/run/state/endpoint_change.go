package state

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
)

// EndpointStage says how far a change of the endpoint has come.
type EndpointStage string

// The stages, in their order.
const (
	EndpointMoving    EndpointStage = "moving"    // the first run has not finished
	EndpointMoved     EndpointStage = "moved"     // both endpoints work, and the nodes use the new one
	EndpointFinishing EndpointStage = "finishing" // the old one may be gone
)

var endpointStages = []EndpointStage{EndpointMoving, EndpointMoved, EndpointFinishing}

// EndpointChange is a master's record of `ha-install migrate endpoint`.
type EndpointChange struct {
	From  inventory.EndpointSettings `json:"from"`
	To    inventory.EndpointSettings `json:"to"`
	Stage EndpointStage              `json:"stage"`
	// Reversals counts how often From and To have been exchanged, to go back.
	Reversals int `json:"reversals,omitempty"`
}

// Later returns the more recent of two masters' records. Either may be nil.
func (e *EndpointChange) Later(other *EndpointChange) *EndpointChange {
	if e == nil || other != nil && other.progress() > e.progress() {
		return other
	}
	return e
}

func (e *EndpointChange) progress() int {
	return e.Reversals*len(endpointStages) + slices.Index(endpointStages, e.Stage)
}

// NextCommand returns the command that takes the change further.
func (e *EndpointChange) NextCommand() string {
	return advice.MigrateEndpoint(e.Stage != EndpointMoving).String()
}

// ReadEndpointChange returns a master's record, or nil if it has none.
func ReadEndpointChange(ctx context.Context, h FileReader) (*EndpointChange, error) {
	data, err := system.ReadOptional(ctx, h, layout.EndpointChangeFile)
	if data == nil {
		return nil, err
	}
	e := &EndpointChange{}
	if err = json.Unmarshal(data, e); err == nil && !slices.Contains(endpointStages, e.Stage) {
		err = fmt.Errorf("unknown stage %q", e.Stage)
	}
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w\nrun: copy that file from another master", layout.EndpointChangeFile, err)
	}
	return e, nil
}
