package provision

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
)

// restore rebuilds etcd on all masters of its session from one snapshot and starts the
// control plane on it. The old data is kept beside the new.
type restore struct {
	*rebuild
	RestoreOptions
	verb string
	now  etcd.Verdict // the state of etcd before the restore
	// resumed is set if the note comes from an interrupted run.
	resumed bool
	// restored is the note of an earlier run that finished, or nil.
	restored *restoreNote
	away     []string                     // hosts that are left out
	whole    *inventory.Cluster           // including the skipped hosts
	saved    bool                         // the source is a snapshot of the current data
	lost     []string                     // hosts that the operator declared lost
	before   func(*restore) []phase.Stage // stages to run before anything stops; may be nil
}

// RestoreWorkflow rolls a cluster back to a backup. If all masters of the inventory are bare, it
// restores to them as new hosts. Otherwise it stops etcd on every master and rebuilds it
// from the snapshot, as a cluster that no old member can join. It needs every master.
// Running it again with the same backup resumes an interrupted run. A backup that is
// already restored is skipped unless o.Again is set.
func RestoreWorkflow(o RestoreOptions) Workflow {
	return Workflow{Verb: "restore", DuringRestore: true, Open: func(ctx context.Context, s *Site) (Job, error) {
		bare, err := s.ontoBare(ctx)
		if err != nil {
			return Job{}, err
		}
		if bare {
			r, err := newRehousing(ctx, s, o)
			if err != nil {
				return Job{}, err
			}
			return Job{Begin: r.begin, Stages: r.installStages, Inputs: r.planInputs, Summary: r.outlook}, nil
		}
		r, err := newRestore(ctx, s, o)
		if err != nil {
			return Job{}, err
		}
		return Job{Hosts: r.Site, Begin: r.begin, Stages: r.stages, Inputs: r.planInputs, Summary: r.outlook}, nil
	}}
}

// newRestore verifies the backup and narrows the session to the reachable hosts.
func newRestore(ctx context.Context, s *Site, o RestoreOptions) (*restore, error) {
	o.Expected.CASHA256 = CAFingerprint(ctx, s)
	source, err := sourceOf(ctx, o.From, o.Expected, s.Cluster.Metadata.Name)
	if err != nil {
		return nil, err
	}
	return &restore{
		rebuild:        &rebuild{apply: &apply{Site: s.ofTheConnected()}, source: source},
		RestoreOptions: o, verb: "restore", away: slices.Sorted(maps.Keys(s.Down())), whole: s.Cluster,
	}, nil
}

// requireMasters returns an *UnreachableError unless every master is connected.
func (s *Site) requireMasters() error {
	var all []error
	for _, ih := range s.Cluster.ControlPlanes() {
		all = append(all, s.down[ih.Name])
	}
	if err := phase.Join(onceForEachBastion(all)...); err != nil {
		return &UnreachableError{Err: err}
	}
	return nil
}

// begin inspects the masters and rejects an impossible restore before anything stops.
func (r *restore) begin(ctx context.Context) (err error) {
	if r.seen, err = r.seeMasters(ctx); err != nil {
		return err
	}
	if err := r.inDate(ctx, r.Cluster.ControlPlanes(), notIn(r.Cluster, r.whole.Spec.Hosts)); err != nil {
		return err
	}
	r.now = r.members.Look(ctx, etcd.Options{ReadOnly: true, Inputs: true})
	notes := map[string]restoreNote{}
	for name, m := range r.seen {
		if m.note != nil {
			notes[name] = *m.note
		}
	}
	cluster := initialClusterOf(r.Cluster)
	if !r.Again {
		r.restored = completed(notes, len(r.Cluster.ControlPlanes()), r.source.sum)
	}
	if r.goesOn != nil {
		r.note, r.resumed = *r.goesOn, true
	} else if n := adopt(notes, r.source.sum, cluster); n != nil {
		r.resumed = true
		if r.note, err = n.resume(r.Cluster, r.seen); err != nil {
			return err
		}
	} else {
		r.note = r.newNote(notes, cluster)
	}
	return restorable(r.Cluster, r.source, r.seen, r.note.Token)
}

// newNote builds the note that this run writes to the masters before it stops anything.
func (r *restore) newNote(notes map[string]restoreNote, cluster string) restoreNote {
	at := time.Now().UTC().Truncate(time.Second)
	revision, before := newestRevision(r.now)
	if r.saved && revision == 0 { // no member answers: take the cluster ID from the snapshot
		before = r.source.m.ClusterID
	}
	highest := revision
	for _, n := range notes { // from earlier clusters that can no longer be queried
		highest = max(highest, n.Revision)
	}
	m := r.source.m
	bump := bumpFor(m.Snapshot.Revision, highest)
	return restoreNote{
		Token: newToken(r.Cluster.Metadata.Name), Verb: r.verb, From: r.source.dir, By: r.Operation.Operator,
		SHA256: r.source.sum, Bytes: r.source.size, Manifest: m, Bump: bump, Cluster: cluster,
		Lost: r.lost, Before: before, Revision: m.Snapshot.Revision + bump, Loss: lossOf(m, r.now, at), Began: beganNow(r.seen),
	}
}

// newToken returns a unique initial cluster token.
func newToken(cluster string) string {
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	return cluster + "-" + hex.EncodeToString(random[:])
}

// initialClusterOf returns etcd's --initial-cluster value for all masters.
func initialClusterOf(c *inventory.Cluster) string {
	var parts []string
	for _, ih := range c.ControlPlanes() {
		parts = append(parts, ih.Name+"="+peerURL(ih))
	}
	return strings.Join(parts, ",")
}

func (r *restore) stages() []phase.Stage {
	masters := r.Cluster.ControlPlanes()
	if r.restored != nil {
		return []phase.Stage{phase.One(r.alreadyRestored())}
	}
	var before []phase.Stage
	if r.before != nil {
		before = r.before(r)
	}
	return slices.Concat([]phase.Stage{
		phase.One(r.keepBackup()),
		phase.AtOnce(masters, r.noteBegun),
		phase.AtOnce(masters, r.push),
		phase.AtOnce(masters, r.unpack),
		// Until here nothing has stopped.
	}, before, []phase.Stage{
		phase.AtOnce(masters, r.stop),
		phase.AtOnce(masters, r.exchange),
		phase.AtOnce(masters, r.startEtcd),
		phase.One(r.newQuorum()),
		phase.One(r.room()),
		phase.One(r.writes()),
		phase.AtOnce(masters, r.startAPI),
		phase.One(onceServed(r.noLeaders())),
		phase.AtOnce(masters, r.startControllers),
		phase.AtOnce(r.Cluster.Workers(), r.restartKubelet),
		phase.One(onceServed(r.readmitAll())),
		phase.One(onceServed(r.rememberExisting())),
		phase.One(onceServed(r.sweepTokens())),
		phase.One(onceServed(r.dns())), // the backup may be older than the DaemonSet
		phase.One(r.tryControllers()),
		phase.One(r.verifyHere()),
		phase.AtOnce(masters, r.finish),
		phase.One(r.report()),
		phase.One(r.verifyPods()), // last: broken pods must not leave the restore unfinished
	})
}

// onceServed makes a plan report p as unknown while the API servers have yet to start.
// The current ones may be down, and they hold other data.
func onceServed(p phase.Phase) phase.Phase {
	p.After = []string{"start-api"}
	p.Foresee = func(context.Context, []string) (phase.State, []phase.Change, error) { return phase.NotKnown, nil, nil }
	return p
}

// outlook returns what the operator must know before confirming.
func (r *restore) outlook() string {
	m := r.source.m
	var b strings.Builder
	fmt.Fprintf(&b, "backup   %s: revision %d, %d keys, taken %s", r.source.dir, m.Snapshot.Revision, m.Snapshot.Keys, m.Time.UTC().Format(time.DateTime+"Z"))
	if !m.Quorum {
		b.WriteString("; taken WITHOUT QUORUM: the last acknowledged writes may be missing")
	}
	switch {
	case r.restored != nil:
		fmt.Fprintf(&b, "\nrestored already, at %s; nothing to do (use --again to repeat the restore)", r.restored.Began.Format(time.DateTime+"Z"))
		return b.String()
	case r.resumed:
		fmt.Fprintf(&b, "\nresumes  the run that %s started at %s", r.note.By, r.note.Began.Format(time.DateTime+"Z"))
	}
	fmt.Fprintf(&b, "\nlost     %s", r.note.Loss)
	fmt.Fprintf(&b, "\nkept     the current data, beside the new data on each master")
	if !r.resumed && backupPossible(r.now) {
		b.WriteString(", and a backup of it on this machine")
	}
	for _, w := range append(differentMembers(r.Cluster, m), lowered(r.Cluster, r.now)...) {
		b.WriteString("\nwarning  " + w)
	}
	for _, name := range r.away {
		b.WriteString("\nwarning  " + name + " cannot be reached and is left out")
	}
	fmt.Fprintf(&b, "\noutage   no API server runs on any master during the restore; pods keep running")
	return b.String()
}

// differentMembers describes how the backup's members differ from the inventory's
// masters. These are only warnings, because a restore recreates every member.
func differentMembers(c *inventory.Cluster, m backup.Manifest) []string {
	then := map[string]bool{}
	for _, member := range m.Members {
		then[member.PeerURL] = true
	}
	var all []string
	for _, ih := range c.ControlPlanes() {
		if !then[peerURL(ih)] {
			all = append(all, ih.Name+" was not a member when the backup was taken; it becomes one")
		}
		delete(then, peerURL(ih))
	}
	for _, url := range slices.Sorted(maps.Keys(then)) {
		all = append(all, "the member at "+url+" is not a master in the inventory; the backup contains its Node, so delete that Node afterwards")
	}
	return all
}
