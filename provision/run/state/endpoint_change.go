package state

import (
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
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

func (e *EndpointChange) progress() int {
	return e.Reversals*len(endpointStages) + slices.Index(endpointStages, e.Stage)
}

// NextCommand returns the command that takes the change further.
func (e *EndpointChange) NextCommand() string {
	return advice.MigrateEndpoint(e.Stage != EndpointMoving).String()
}

func decodeEndpointChange(content []byte) (*EndpointChange, error) {
	e, err := strictJSON[EndpointChange](content)
	if err == nil && !slices.Contains(endpointStages, e.Stage) {
		return nil, fmt.Errorf("unknown stage %q", e.Stage)
	}
	return e, err
}
