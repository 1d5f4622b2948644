package session

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// beforeLock is what a workflow has read to decide which hosts it locks, and which endpoints they have.
// Another run may end between that reading and the lock.
type beforeLock struct {
	masters    map[string]gatekeeper.Preconditions
	applied    int  // the serial of the last applied inventory
	superseded bool // the operator was told so
}

// readPreconditions lacks the masters that do not answer.
func (s *Session) readPreconditions(ctx context.Context) map[string]gatekeeper.Preconditions {
	all, _ := Gather(ctx, s, s.Connected(s.Cluster.ControlPlanes()), func(ctx context.Context, _ inventory.Host, h host.Host) (gatekeeper.Preconditions, error) {
		return gatekeeper.ReadPreconditions(ctx, h), nil
	})
	return all
}

// requireUnchanged compares that with the gatekeeper's reading under the lock.
func (w Workflow) requireUnchanged(ctx context.Context, s *Session) error {
	changed := false
	for name, before := range s.beforeLock.masters {
		now, answers := s.admission.hosts[name]
		_, stale := s.absent[name]
		changed = changed || answers && !stale && now.Preconditions(ctx) != before
	}
	// maintenance begin marks its host and the masters one after the other, so the first reading may have seen only a part.
	missed := slices.ContainsFunc(s.Connected(s.Remaining(s.Cluster.Spec.Hosts)), func(ih inventory.Host) bool {
		a, out := s.Admission().AbsenceOf(ih.Name)
		return out && !w.includes(ih, a)
	})
	if !changed && !missed {
		return nil
	}
	return &failure.ConflictError{
		What: "another run has changed the cluster while this one began",
		Why:  "it has changed the endpoint, or which hosts are out of service; this run has changed nothing",
		Run:  "the same command again",
	}
}
