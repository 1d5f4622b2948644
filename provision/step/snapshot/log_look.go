package snapshot

import (
	"context"
	"encoding/json"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// Seen is what the masters say before a proof.
type Seen struct {
	Lineage Lineage
	// Scheduled and Logged are false if the masters that answer have not got that part of the inventory.
	Scheduled, Logged bool
	Live              *Live
	NotLive           error // why Live is nil
}

// Look asks the masters which history they run, and what it holds now. It changes nothing.
func Look(ctx context.Context, s *session.Session) (seen Seen) {
	v := s.Etcd.ProbeSettled(ctx, etcd.Options{ReadOnly: true, Inputs: true, Hash: s.Cluster.Spec.Backup.Log, HashUpTo: etcd.LiveHashLimit})
	if s.Cluster.Spec.Backup.Log {
		seen.Live, seen.NotLive = ReadLive(ctx, s.Etcd, v)
	}
	masters := s.Cluster.ControlPlanes()
	configs, _ := session.Gather(ctx, s, masters, func(ctx context.Context, _ inventory.Host, h host.Host) (c templates.BackupConfig, _ error) {
		data, err := system.ReadOptional(ctx, h, templates.BackupConfigPath)
		if data == nil {
			return c, err
		}
		return c, json.Unmarshal(data, &c)
	})
	seen.Scheduled, seen.Logged = len(configs) == 0, len(configs) == 0 // the proof of the masters names those that fail
	for _, c := range configs {
		seen.Scheduled, seen.Logged = seen.Scheduled || c.Every > 0, seen.Logged || c.Log
	}
	notes, _ := s.ReadRestoreNotes(ctx)
	seen.Lineage = ReadLineage(ctx, s, s.Cluster, notes, v)
	seen.Lineage.masters = LineageOf(s.Cluster).masters // the proof is for this inventory, even if its hosts are gone
	return seen
}
