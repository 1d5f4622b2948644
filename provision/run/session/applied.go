package session

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/state"
)

// LastApplied returns the newest of the masters' records of the applied inventory, or nil if none that
// answers has one. The error names those that do not answer.
func (s *Session) LastApplied(ctx context.Context) (*applied.Record, error) {
	return ReadLatest(ctx, s, s.Cluster.ControlPlanes(), state.AppliedRecord)
}

// inventoryAfter returns the inventory that a verb has left the cluster with, or nil if the verb keeps no
// record. Only apply installs and removes addons. A repair passes the record on to the masters that it joins.
func inventoryAfter(verb string, limited bool, given applied.Document, last *applied.Record, without []inventory.Host) applied.Document {
	if verb == "replace" { // a living host is still in the session
		given = given.Without(without)
	}
	applies := !limited && slices.Contains([]string{"apply", "replace", "upgrade", "upgrade finalize", "migrate endpoint", "migrate network", "migrate addresses"}, verb)
	switch {
	case last == nil && (applies || verb == "adopt" || verb == "restore"), applies && verb == "apply":
		return given
	case last == nil:
		return nil
	case applies:
		return given.WithAddonsOf(last.Inventory)
	case verb == "backup schedule" || verb == "backup schedule --off":
		return last.Inventory.WithBackupOf(given)
	case verb == "adopt" || verb == "restore":
		return last.Inventory
	case verb == "remove" || verb == "replace" || verb == "recover":
		return last.Inventory.Without(without)
	}
	return nil
}

// rollsOut are the verbs that bring changed settings to running nodes. After the others, the record keeps the former ones.
var rollsOut = []string{"apply", "upgrade", "upgrade finalize"}

// Postpone notes that the running workflow leaves changed settings to another command. A plan ends with the text, and the
// masters do not record those settings as applied. The empty text means that nothing is left.
func (s *Session) Postpone(text string) { s.admission.postponed = text }

// remember stores the applied inventory on the masters that lack it. Like the journal, it is no step of a plan.
func (w Workflow) remember(ctx context.Context, s *Session, given applied.Document, without []inventory.Host) error {
	a := s.Admission()
	now := inventoryAfter(w.Verb, a.Limit != nil, given, a.Applied, without)
	if now != nil && (s.admission.postponed != "" || !slices.Contains(rollsOut, w.Verb)) {
		if a.Applied != nil {
			now = now.WithSettingsOf(a.Applied.Inventory)
		} else if s.admission.postponed != "" {
			now = nil
		}
	}
	if now == nil {
		return nil
	}
	run := applied.Run{At: time.Now().UTC().Truncate(time.Second), By: s.Operation.Operator, Command: s.lockIdentity("", w.Verb, 0).Command}
	record := a.Applied.Then(now, run, s.Operation.Version)
	due := slices.DeleteFunc(s.Connected(s.Cluster.ControlPlanes()), func(ih inventory.Host) bool {
		return record == a.Applied && slices.Contains(a.HaveApplied, ih.Name) || slices.Contains(inventory.HostNames(without), ih.Name)
	})
	return storeOn(ctx, s, due, state.AppliedRecord, *record)
}
