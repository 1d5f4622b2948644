package session

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
)

// Outage is the operator's consent to restart a cluster's only master.
type Outage struct {
	// BackUp takes a verified backup before the first restart, and Backup describes that for a plan.
	// Both are nil if the workflow takes a backup anyway.
	BackUp func(context.Context, *Session) error
	Backup []phase.Change
	// Prepare, if not nil, is called before the workflow decides anything, whether or not a restart follows.
	Prepare func(*Session)
}

// Outage returns the running workflow's consent. It returns nil if there is none, or if the cluster has
// a second master, even a lost one: no flag makes a highly available cluster give up its quorum.
func (s *Session) Outage() *Outage {
	if s.admission == nil {
		return nil
	}
	return s.admission.outage
}

// StopsOnlyNode reports whether the outage is that of a cluster of one node. A drain would only stop
// its pods for longer, or wait for ever for their budgets.
func (s *Session) StopsOnlyNode() bool { return s.Outage() != nil && len(s.Cluster.Nodes()) == 1 }

// outageOf returns a copy of the consent for one run, which backs up only once.
func (w Workflow) outageOf(s *Session, job Job) *Outage {
	isMaster := func(ih inventory.Host) bool { return ih.Role == inventory.RoleControlPlane }
	if w.Outage == nil || len(s.Cluster.ControlPlanes()) > 1 || slices.ContainsFunc(job.Without, isMaster) {
		return nil
	}
	due := w.Outage.BackUp != nil
	return &Outage{Backup: w.Outage.Backup, BackUp: func(ctx context.Context, s *Session) (err error) {
		if due {
			err = w.Outage.BackUp(ctx, s)
		}
		due = err != nil
		return err
	}}
}
