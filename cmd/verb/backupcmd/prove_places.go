package backupcmd

import (
	"context"
	"path/filepath"
	"time"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates"
)

// place must bring the cluster back by itself.
type place struct {
	name      string
	locations []snapshot.Location
	options   snapshot.ProofOptions
	isLocal   bool
}

// The log promises a change to the masters' disks within 10 s, and to a destination within 60 s.
const (
	patienceOnMasters     = 30 * time.Second
	patienceAtDestination = 90 * time.Second
)

// places returns at least one, beginning with those that outlast the cluster. end closes the connections to the hosts.
func (p *proofRun) places() (all []place, end func()) {
	ctx, cluster := p.c.Context(), p.set.cluster
	if cluster == nil {
		return []place{p.namedDirectory()}, func() {}
	}
	s, seen := &session.Session{Cluster: cluster, BaseDir: p.set.base}, snapshot.Seen{Lineage: snapshot.LineageOf(cluster), Scheduled: true, Logged: true}
	end = func() {}
	if !p.offline {
		s = session.ConnectAsync(ctx, cluster, p.set.base, cli.Dial(ctx))
		end = func() { s.Close() }
		seen = p.look(ctx, s)
	}
	spec := cluster.Spec.Backup
	byHand := snapshot.ProofOptions{Live: seen.Live}
	byHand.Lineage = seen.Lineage
	supplied := byHand
	// A cluster that an earlier release has installed gets the default schedule and log only with its next apply.
	scheduled := spec.Schedule != "" && (seen.Scheduled || !spec.ByDefault())
	if scheduled {
		supplied.Log = spec.Log && (seen.Logged || !seen.Scheduled)
		supplied.Schedule = templates.BackupConfig{Every: spec.Every(), Cron: spec.Cron()}
	}
	for _, to := range spec.Copies {
		at := place{name: to.To, locations: snapshot.Destinations(s, []inventory.BackupCopy{to}), options: supplied}
		if spec.WhyNotFromMasters(to) != "" {
			at.options = byHand
		}
		at.options.Patience = patienceAtDestination
		if len(at.locations) > 0 && !seen.Lineage.Trial { // a trial sends nothing to production's destinations
			all = append(all, at)
		}
	}
	if !p.offline && (scheduled || snapshot.CopyOptions{To: spec.Copies}.OnMasters()) {
		supplied.Patience = patienceOnMasters
		all = append(all, place{name: "the masters", locations: snapshot.MasterLocations(s, spec.Copies), options: supplied})
	}
	if len(all) == 0 {
		here := snapshot.InDirectory(p.set.directory, filepath.Dir(p.set.directory))
		all = append(all, place{name: here.Name, locations: []snapshot.Location{here}, options: byHand, isLocal: true})
	}
	return all, end
}

func (p *proofRun) look(ctx context.Context, s *session.Session) snapshot.Seen {
	seen := snapshot.Look(ctx, s)
	p.want.CASHA256, p.want.FormerCAs = snapshot.CAFingerprint(ctx, s), snapshot.FormerCAs(ctx, s)
	if p.notLive = seen.NotLive; p.notLive != nil {
		p.boot.Tell("warning: the places are not compared with the running cluster: " + p.notLive.Error())
	}
	return seen
}

// namedDirectory stands for the newest backup in a directory that was named instead of an inventory.
func (p *proofRun) namedDirectory() place {
	at := place{name: p.set.directory, isLocal: true}
	if len(p.set.all) > 0 {
		at.options.From = p.set.all[0].Path
	}
	return at
}
