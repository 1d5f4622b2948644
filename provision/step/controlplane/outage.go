package controlplane

import (
	"context"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/run/session"
)

// TooFewMasters refuses work that restarts the masters of a cluster with fewer than three. work is a
// noun, such as "an upgrade".
func TooFewMasters(work string, masters int) *failure.ConflictError {
	run := "add masters to the inventory and run ha-install apply INVENTORY first"
	if masters == 1 {
		run = "the same command with --accept-outage, which backs up and then stops the API for the restart; or " + run
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("%s without an outage needs three masters or more, the cluster has %d", work, masters),
		Why:  "while one master restarts, the others must keep quorum and serve clients",
		Run:  run,
	}
}

// RequireSpareMaster returns TooFewMasters, unless there are enough or the operator accepts the outage.
func RequireSpareMaster(s *session.Session, work string) error {
	if n := len(s.Cluster.ControlPlanes()); n < MinMastersToHarden && s.Outage() == nil {
		return TooFewMasters(work, n)
	}
	return nil
}

// onlyMasterPatience covers a kubelet's back-off after a few failed starts.
const onlyMasterPatience = 2 * time.Minute

// AwaitOnlyMaster waits for an only master that a killed run has just restarted, since no other API
// server answers meanwhile. In all other clusters it returns at once.
func AwaitOnlyMaster(ctx context.Context, s *session.Session) error {
	if s.Outage() == nil {
		return nil
	}
	ih := s.Cluster.ControlPlanes()[0]
	waiting, cancel := phase.WithStallTimeout(ctx, onlyMasterPatience, 0)
	defer cancel()
	err := phase.Wait(waiting, gate.UnlessCrashing(s, ih, time.Time{}, gate.APIReady(s, ih)))
	if err == nil || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("the only API server is down: %w\nrun: ha-install status INVENTORY names the cause; on %s, start a stopped kubelet, "+
		"or correct a wrong setting in /etc/kubernetes/manifests and in the inventory; then the same command again", err, ih.Name)
}

// beginOutage replaces the quorum gate for an only master. If that is down already, the restart is its
// repair, and there is nothing to back up from.
func (t *activeTurn) beginOutage(ctx context.Context) error {
	if !t.s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}).State.HasQuorum() && gate.APIReady(t.s, t.Host).Run(ctx) != nil {
		return ctx.Err()
	}
	if err := t.s.Outage().BackUp(ctx, t.s); err != nil {
		return err
	}
	op, want := t.operation()
	op.Force, want.Voters = true, 1
	_, err := gate.Allow(ctx, t.s, op, want, etcd.PreGateBudget)
	return err
}
