package session

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/state"
)

// LastApplied returns the newest of the masters' records of the applied inventory, or nil if none that
// answers has one. The error names those that do not answer.
func (s *Session) LastApplied(ctx context.Context) (latest *applied.Record, _ error) {
	all, err := Gather(ctx, s, s.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) (*applied.Record, error) {
		content, err := system.ReadOptional(ctx, h, applied.File)
		return applied.Decode(content), err
	})
	for _, own := range all {
		latest = latest.Later(own)
	}
	return latest, err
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

// remember stores the applied inventory on the masters that lack it. Like the journal, it is no step of a plan.
func (w Workflow) remember(ctx context.Context, s *Session, given applied.Document, without []inventory.Host) error {
	a := s.Admission()
	now := inventoryAfter(w.Verb, a.Limit != nil, given, a.Applied, without)
	if now == nil {
		return nil
	}
	run := applied.Run{At: time.Now().UTC().Truncate(time.Second), By: s.Operation.Operator, Command: s.lockIdentity("", w.Verb, 0).Command}
	record := a.Applied.Then(now, run, s.Operation.Version)
	content, err := json.Marshal(record)
	if err != nil {
		return err
	}
	due := slices.DeleteFunc(s.Connected(s.Cluster.ControlPlanes()), func(ih inventory.Host) bool {
		return record == a.Applied && slices.Contains(a.HaveApplied, ih.Name) || slices.Contains(inventory.HostNames(without), ih.Name)
	})
	return s.storeOn(ctx, due, host.File{Path: applied.File, Mode: 0o600, Content: content})
}

// storeOn gives a record to those of the masters that have joined.
func (s *Session) storeOn(ctx context.Context, masters []inventory.Host, record host.File) error {
	return s.Each(ctx, masters, func(ctx context.Context, _ inventory.Host, h host.Host) error {
		if m, err := state.ReadMarker(ctx, h); err != nil || m.Cluster != s.Cluster.Metadata.Name || !m.Established {
			return nil
		}
		_, err := h.Upload(ctx, record)
		return err
	})
}
