package session

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/state"
)

// readEndpointChange precedes every workflow. Whatever that renders from the inventory then keeps
// the old endpoint working.
func (s *Session) readEndpointChange(ctx context.Context) error {
	latest, err := ReadLatest(ctx, s, s.Connected(s.Cluster.ControlPlanes()), state.EndpointRecord)
	if err == nil && (latest != nil || s.endpointChange != nil) {
		s.SetEndpointChange(latest)
	}
	return err
}

// EndpointChange returns the change of the endpoint that is under way, or nil. Only a workflow knows it.
func (s *Session) EndpointChange() *state.EndpointChange { return s.endpointChange }

// SetEndpointChange gives s.Cluster the other endpoint of a change, or only its own for nil.
// Nothing else may use the session meanwhile.
func (s *Session) SetEndpointChange(e *state.EndpointChange) {
	var other *inventory.EndpointSettings
	switch own := s.Cluster.EndpointSettings(); {
	case e == nil:
	case own.Same(e.To):
		other = &e.From
	case own.Same(e.From): // only repairs accept such an inventory
		other = &e.To
	}
	s.endpointChange, s.Cluster = e, s.Cluster.WithFormer(other)
}

// RequireCurrentEndpoint refuses an inventory that lacks the endpoint to which the cluster is moving.
func (s *Session) RequireCurrentEndpoint() error {
	if s.endpointChange == nil {
		return nil
	}
	return gatekeeper.FormerEndpointConflict(s.endpointChange, s.Cluster.EndpointSettings()).OrNil()
}
