package provision

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
)

// backupPossible reports whether any member can provide a snapshot.
func backupPossible(now etcd.Verdict) bool {
	sources, err := etcd.SnapshotSources(now)
	return err == nil && len(sources) > 0
}

// keepBackup backs up the current data. If no member can provide a snapshot, the
// directories kept on the masters are the only copy.
func (r *restore) keepBackup() phase.Phase {
	return phase.Phase{
		Name: "backup",
		// The state that an interrupted run left is not worth a backup.
		Done: func(ctx context.Context) (bool, error) {
			if !r.resumed && !r.saved && !backupPossible(r.now) {
				phase.Tell(ctx, "no member can give a snapshot of the current data: the directories kept on the masters are the only copy")
			}
			return r.resumed || r.saved || !backupPossible(r.now), nil
		},
		Do: func(ctx context.Context) error {
			_, err := r.backupTo(ctx, r.Backup.beforeRepair())
			if err != nil && !r.now.State.HasQuorum() {
				phase.Tell(ctx, fmt.Sprintf("no backup of the current data; the directories kept on the masters are the only copy: %v", err))
				return ctx.Err()
			}
			return err
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeRun, Name: "backup", Text: "of what is there now, to " + r.Backup.Directory}}, nil
		},
	}
}

// isWhole returns what gates require of the new cluster: full health, or only quorum if
// a master was lost since the restore started.
func (r *rebuild) isWhole() etcd.Want {
	if r.goesOn != nil {
		return etcd.Want{What: "the new cluster"}
	}
	return etcd.Want{What: "the new cluster", Voters: len(r.Cluster.ControlPlanes()), AllHealthy: true, Hash: true}
}

// newQuorum checks the new cluster before anything uses it: all members vote, hold the
// same data and have a new cluster ID. A later phase checks writes, because an alarm
// carried over in the snapshot blocks them.
func (r *rebuild) newQuorum() phase.Phase {
	want := r.isWhole()
	want.NoSpace = true
	all := r.quorumWith(want)
	return phase.Phase{Name: "quorum", GateTimeout: restartGate, Gate: []phase.Check{all, {
		Name: "a new cluster ID", Run: func(ctx context.Context) error {
			id := r.members.Look(ctx, etcd.Options{ReadOnly: true}).ClusterID
			switch id {
			case 0:
				return errors.New("no member reports a cluster ID")
			case r.note.Before, r.source.m.ClusterID:
				return phase.Final(fmt.Errorf("the cluster ID is %s, as before the restore: old members could join", id))
			}
			r.note.After = id
			return nil
		},
	}}}
}

// verifyHere runs apply's final checks. If a master was lost since the restore started,
// it checks only the remaining hosts.
func (r *restore) verifyHere() phase.Phase {
	p := r.verify()
	if r.goesOn == nil {
		return p
	}
	p.Gate = []phase.Check{r.quorumWith(r.isWhole())}
	for _, ih := range r.Cluster.ControlPlanes() {
		p.Gate = append(p.Gate, r.columnWell(ih), r.served(ih))
	}
	p.Gate = append(p.Gate, r.leaders())
	for _, ih := range r.Cluster.Nodes() {
		p.Gate = append(p.Gate, r.nodeReady(ih))
	}
	return p
}

// tryControllers creates, scales and deletes a Deployment, because controllers may still
// hold state from before the restore.
func (r *restore) tryControllers() phase.Phase {
	return phase.Phase{
		Name: "try-controllers",
		Do: func(ctx context.Context) error {
			client, err := r.anyAPI(ctx)
			if err != nil {
				return err
			}
			image := r.probeImage()
			if r.bundle == nil {
				if b, _ := OpenBundle(r.Site); b != nil { // a restore must work without it
					image, _ = b.Probe()
					b.Close()
				}
			}
			if image == "" {
				phase.Tell(ctx, "the test pods were only scheduled, not started: no bundle with a probe image is available")
			}
			return client.TryControllers(ctx, image, namesOf(r.Cluster.Nodes()), sayIn(ctx), tellIn(ctx))
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeObject, Name: "a Deployment in a namespace of its own", Text: "made, scaled and deleted again"}}, nil
		},
	}
}

// finish marks the restore as done on a master and removes its working files.
func (r *rebuild) finish(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "finish", Host: ih.Name,
		Done: func(context.Context) (bool, error) {
			n := r.seen[ih.Name].note
			return n != nil && n.Token == r.note.Token && n.Done, nil
		},
		Do: func(ctx context.Context) error {
			h, err := r.host(ih.Name)
			if err != nil {
				return err
			}
			if _, err := h.Run(ctx, host.Command{Argv: []string{"rm", "-rf", restoreDir, keptManifests}}); err != nil {
				return err
			}
			done := r.note
			done.Done = true
			return writeRestoreNote(ctx, h, done)
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeFile, Name: restoreFile, Mode: "0600", Text: "the restore is done"}, {Kind: changeClean, Name: restoreDir}}, nil
		},
	}
}

// report prints the result, including the data loss.
func (r *restore) report() phase.Phase {
	return phase.Phase{Name: "report", Gate: []phase.Check{{Name: "the report", Run: func(ctx context.Context) error {
		n := r.note
		var b strings.Builder
		fmt.Fprintf(&b, "restored  %s\nlost      %s\netcd      cluster %s, previously %s; revisions continue above %d", r.source.dir, n.Loss, n.After, orUnknown(n.Before), r.source.m.Snapshot.Revision+n.Bump)
		fmt.Fprintf(&b, "\nkept      on each master: %s.ha-install-*; delete it when you no longer need it", etcdMember)
		for _, name := range r.away {
			if ih, _ := r.whole.HostByName(name); ih.Role != inventory.RoleWorker {
				continue
			}
			fmt.Fprintf(&b, "\naway      %s: restart its kubelet when it is back", name)
		}
		b.WriteString("\nnext      ha-install apply INVENTORY, which applies the inventory to Nodes that are missing from the backup")
		phase.TellData(ctx, b.String(), phase.Data{"restore": n})
		return nil
	}}}}
}

func orUnknown(id etcd.MemberID) string {
	if id == 0 {
		return "not known"
	}
	return id.String()
}

// alreadyRestored is the only phase of a run that has nothing to do.
func (r *restore) alreadyRestored() phase.Phase {
	return phase.Phase{Name: "report", Gate: []phase.Check{{Name: "the report", Run: func(ctx context.Context) error {
		n := r.restored
		phase.TellData(ctx, fmt.Sprintf("%s was restored at %s, by %s; nothing was changed\nto restore it again and lose all later writes, use --again", r.source.dir, n.Began.Format(time.DateTime+"Z"), n.By), phase.Data{"restore": *n})
		return nil
	}}}}
}
