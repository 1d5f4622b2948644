package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/restore/rollback"
)

// InPlace rebuilds etcd on all masters of its session from one snapshot and starts the
// control plane on it. The old data is kept beside the new.
type InPlace struct {
	*etcddata.Rebuild
	Options
	Verb       string
	etcdBefore quorum.Verdict // the state of etcd before the restore
	// Resumed is set if the note comes from an interrupted run.
	Resumed bool
	// restored is the note of an earlier run that finished, or nil.
	restored        *state.RestoreNote
	Skipped         []string                     // hosts that are left out
	Outside         []string                     // those of them that answer, but are no Nodes
	FullCluster     *inventory.Cluster           // including the skipped hosts
	SourceIsCurrent bool                         // the source is a snapshot of the current data
	Lost            []string                     // hosts that the operator declared lost
	Repaired        []string                     // masters that get a missing program back first
	BeforeStop      func(*InPlace) []phase.Stage // stages to run before anything stops; may be nil
	CallerFinishes  bool                         // the caller reports, and verifies the pods

	sourceOnMaster bool                   // a master has the snapshot, so this machine need not send it
	objects        *session.ObjectChanges // only in a plan

	unlisted     unlisted.Nodes // before the restore
	nodesUnknown bool           // no API server could list them
	// withFormerKeys are the encryption files of the masters that lack the backup's key.
	withFormerKeys map[string][]byte

	dns       podnetwork.DNSRollout
	balancers balancerFaults
}

// newInPlace verifies the backup and narrows the session to the reachable hosts.
func newInPlace(ctx context.Context, s *session.Session, o Options) (*InPlace, error) {
	o.Expected.CASHA256, o.Expected.FormerCAs = snapshot.CAFingerprint(ctx, s), snapshot.FormerCAs(ctx, s)
	source, err := findSource(ctx, s, o)
	if err != nil {
		return nil, err
	}
	outside := rejoin.OutsideWorkers(ctx, s)
	skipped := append(slices.Sorted(maps.Keys(s.Down())), outside...)
	here := s.Only(func(ih inventory.Host) bool { return !slices.Contains(skipped, ih.Name) })
	return &InPlace{
		Rebuild: &etcddata.Rebuild{Kit: &node.Kit{Session: here}, Source: source},
		Options: o, Verb: "restore", Skipped: skipped, Outside: outside, FullCluster: s.Cluster,
	}, nil
}

// refuseWithoutMasters names the lost hosts, because reset needs all that are listed.
func (r *InPlace) refuseWithoutMasters() error {
	run := "ha-install reset INVENTORY, which moves aside what is left; then ha-install restore INVENTORY --from BACKUP, which installs the hosts"
	if len(r.Lost) > 0 {
		run = fmt.Sprintf("delete %s from the inventory, and run %s", strings.Join(r.Lost, ", "), run)
	}
	return &failure.ConflictError{What: "no master that answers has the files of a control plane", Why: "etcd cannot be rebuilt without them", Run: run}
}

// Begin inspects the masters and rejects an impossible restore before anything stops.
func (r *InPlace) Begin(ctx context.Context) (err error) {
	if len(r.Cluster.ControlPlanes()) == 0 {
		return r.refuseWithoutMasters()
	}
	damagedCertificates, err := r.readMasters(ctx)
	if err != nil {
		return err
	}
	notes := map[string]state.RestoreNote{}
	for name, m := range r.Seen {
		if m.Note != nil {
			notes[name] = *m.Note
		}
	}
	cluster := initialClusterOf(r.Cluster)
	if !r.Again {
		r.restored = completedNote(notes, len(r.Cluster.ControlPlanes()), r.Source.Sum)
	}
	if r.PartialResume != nil {
		r.Note, r.Resumed = *r.PartialResume, true
	} else if n := resumableNote(notes, r.Source.Sum, cluster); n != nil {
		r.Resumed = true
		if r.Note, err = n.Resume(r.Cluster, r.Seen); err != nil {
			return err
		}
	} else {
		r.Note = r.newNote(notes, cluster)
	}
	// A resumed run has been checked, and current data is what the cluster has.
	if err := checkTrial(r.Source.Manifest.Snapshot.Trial, r.Seen); err != nil && !r.Resumed && !r.SourceIsCurrent {
		return err
	}
	if err := checkRestorable(r.Cluster, r.Source, r.Seen, r.Note.Token); err != nil {
		return err
	}
	if damagedCertificates != nil {
		return damagedCertificates
	}
	if err := r.checkAgainstCluster(ctx); err != nil {
		return err
	}
	return r.requireSoundMasters(ctx)
}

// readMasters asks side by side. Damaged certificates are apart, because the refusals of a master that lacks files come first.
func (r *InPlace) readMasters(ctx context.Context) (damagedCertificates, err error) {
	masters, away := r.Cluster.ControlPlanes(), inventory.NotIn(r.Cluster, r.FullCluster.Spec.Hosts)
	var noTunnels, unread, expired error
	var reads sync.WaitGroup
	reads.Go(func() { noTunnels = r.RequireTunnels(ctx, masters) })
	reads.Go(func() { r.Seen, unread = r.ReadMasters(ctx) })
	reads.Go(func() { expired = status.RequireValidCertificates(ctx, r.Session, masters, away) })
	reads.Go(func() {
		damagedCertificates = status.RequireWholeCertificates(ctx, r.Session, masters, away, status.ToStart|status.ToAskEtcd|status.ToAskAPI)
	})
	reads.Go(func() { r.etcdBefore = r.Etcd.Probe(ctx, etcd.Options{ReadOnly: true, Inputs: true}) })
	reads.Wait()
	return damagedCertificates, cmp.Or(noTunnels, unread, expired)
}

// newNote builds the note that this run writes to the masters before it stops anything.
func (r *InPlace) newNote(notes map[string]state.RestoreNote, cluster string) state.RestoreNote {
	at := time.Now().UTC().Truncate(time.Second)
	revision, before := etcddata.NewestRevision(r.etcdBefore)
	if r.SourceIsCurrent && revision == 0 { // no member answers: take the cluster ID from the snapshot
		before = r.Source.Manifest.ClusterID
	}
	highest := revision
	for _, n := range notes { // from earlier clusters that can no longer be queried
		highest = max(highest, n.Revision)
	}
	m := r.Source.Manifest
	bump := etcddata.RevisionBump(m.Snapshot.Revision, highest)
	way := "backup"
	if r.SourceIsCurrent {
		way = "survivor"
	}
	return state.RestoreNote{
		Token: state.NewClusterToken(r.Cluster.Metadata.Name), Verb: r.Verb, Way: way, From: r.Source.Dir, By: r.Operation.Operator,
		SHA256: r.Source.Sum, Bytes: r.Source.Size, Manifest: m, Bump: bump, Cluster: cluster,
		Lost: r.Lost, Before: before, Revision: m.Snapshot.Revision + bump, Loss: etcddata.LossOf(m, r.etcdBefore, at), Began: state.NextNoteTime(r.Seen),
	}
}

// initialClusterOf returns etcd's --initial-cluster value for all masters.
func initialClusterOf(c *inventory.Cluster) string {
	var parts []string
	for _, ih := range c.ControlPlanes() {
		parts = append(parts, ih.Name+"="+layout.PeerURL(ih))
	}
	return strings.Join(parts, ",")
}

// summary returns what the operator must know before confirming.
func (r *InPlace) summary() string {
	m := r.Source.Manifest
	var b strings.Builder
	fmt.Fprintf(&b, "backup   %s: revision %d, %d keys, taken %s", r.Source.Dir, m.Snapshot.Revision, m.Snapshot.Keys, m.Time.UTC().Format(time.DateTime+"Z"))
	if !m.Quorum {
		b.WriteString("; taken WITHOUT QUORUM: the last acknowledged writes may be missing")
	}
	if origin := m.Origin(); origin != "" {
		b.WriteString("\nmoment   " + origin)
	}
	switch {
	case r.restored != nil:
		fmt.Fprintf(&b, "\nrestored already, at %s; nothing to do (use --again to repeat the restore)", r.restored.Began.Format(time.DateTime+"Z"))
		return b.String()
	case r.Resumed:
		fmt.Fprintf(&b, "\nresumes  the run that %s started at %s", r.Note.By, r.Note.Began.Format(time.DateTime+"Z"))
	}
	fmt.Fprintf(&b, "\nlost     %s", r.Note.LossText())
	if r.objects != nil {
		b.WriteString("\n" + rollback.Text(*r.objects))
	}
	fmt.Fprintf(&b, "\nkept     the current data, beside the new data on each master")
	var safetyBytes int64
	if !r.Resumed && snapshot.Possible(r.etcdBefore) {
		safetyBytes = snapshot.Size(r.etcdBefore)
		place := "this machine"
		if r.Backup.LeaveOnMasters {
			place = "the masters"
		}
		b.WriteString(", and a backup of it on " + place)
	}
	for _, w := range slices.Concat(memberWarnings(r.Cluster, m), etcddata.LoweredQuotaWarnings(r.Cluster, r.etcdBefore), r.nodeWarnings()) {
		b.WriteString("\nwarning  " + w)
	}
	for _, name := range r.Skipped {
		why := " cannot be reached"
		if slices.Contains(r.Outside, name) {
			why = " is no Node"
		}
		b.WriteString("\nwarning  " + name + why + " and is left out")
	}
	if len(r.withFormerKeys) > 0 {
		b.WriteString("\nkey      the backup's Secrets need a former key, which the API servers will accept again")
	}
	fmt.Fprintf(&b, "\nlink     %s", r.transfers(safetyBytes))
	fmt.Fprintf(&b, "\noutage   no API server runs on any master for %s; pods keep running", etcddata.Outage(r.Source.Size, false))
	return b.String()
}

// memberWarnings describes how the backup's members differ from the inventory's
// masters. These are only warnings, because a restore recreates every member.
func memberWarnings(c *inventory.Cluster, m backup.Manifest) []string {
	then := map[string]bool{}
	for _, member := range m.Members {
		then[member.PeerURL] = true
	}
	var all []string
	for _, ih := range c.ControlPlanes() {
		if !then[layout.PeerURL(ih)] {
			all = append(all, ih.Name+" was not a member when the backup was taken; it becomes one")
		}
		delete(then, layout.PeerURL(ih))
	}
	for _, url := range slices.Sorted(maps.Keys(then)) {
		all = append(all, "the member at "+url+" is not a master in the inventory; the backup contains its Node, so delete that Node afterwards")
	}
	return all
}
