package provision

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/pki"
	"github.com/ha-install/ha-install/provision/release"
)

// rehousing restores a lost cluster from a backup to bare hosts. It is an apply whose
// first member starts with the backup's data and whose masters get the backup's keys. The
// rest of apply adapts the cluster to the new addresses and endpoint.
type rehousing struct {
	*restore
	then backedUp
	// cramped means that the first member rejects writes until space is freed in its database.
	// kubeadm init would time out on it.
	cramped bool
}

// ontoBare probes all masters and reports whether this is a restore to new hosts.
func (s *Site) ontoBare(ctx context.Context) (bool, error) {
	if err := s.requireMasters(); err != nil {
		return false, err
	}
	seen, err := s.seeMasters(ctx)
	if err != nil {
		return false, err
	}
	return onto(s.Cluster, seen)
}

// newRehousing verifies the backup, decrypts its keys and compares both with the
// inventory. It changes no host. The caller calls close.
func newRehousing(ctx context.Context, s *Site, o RestoreOptions) (r *rehousing, err error) {
	a, err := newApply(s)
	if err != nil {
		return nil, err
	}
	o.Expected.Openers, o.Expected.CASHA256 = o.Openers, CAFingerprint(ctx, s)
	r = &rehousing{restore: &restore{rebuild: &rebuild{apply: a}, RestoreOptions: o, verb: "restore", whole: s.Cluster}}
	if r.source, err = sourceOf(ctx, o.From, o.Expected, s.Cluster.Metadata.Name); err != nil {
		return nil, err
	}
	m := r.source.m
	if m.Keys == nil || len(o.Openers) == 0 {
		return nil, keysWanted(m)
	}
	set, encryption, err := backup.ReadKeys(filepath.Join(r.source.dir, backup.KeysFile), o.Openers, m.CASHA256, time.Now())
	if err != nil {
		return nil, err
	}
	r.backupSecrets = &secrets{ca: set, encryption: encryption}
	if r.then, err = readBackedUp(r.source.file); err != nil {
		return nil, err
	}
	if r.cramped, err = leavesNoRoom(s.Cluster, r.source); err != nil {
		return nil, err
	}
	var given *pki.CASet
	if s.Cluster.Spec.PKI.Directory != "" {
		if given, err = s.givenCA(); err != nil {
			return nil, err
		}
	}
	return r, rehousable(s.Cluster, m, r.then, set, given)
}

// keysWanted refuses a backup whose keys are missing or cannot be decrypted.
func keysWanted(m backup.Manifest) error {
	e := &ConflictError{
		What: "all masters of the inventory are bare, and the backup's keys are not available",
		Why:  "new hosts need the cluster's CA and the encryption key for its Secrets: no host has them",
		Run:  "the same command with a way to decrypt " + backup.KeysFile + ": --identity FILE, or --passphrase-file FILE",
	}
	if m.Keys == nil {
		e.Why += ", and this backup was made without them"
		e.Run = "use a backup that has keys (ha-install backup list INVENTORY); if there is none, ha-install apply INVENTORY creates a new cluster"
	}
	return e
}

// begin probes the hosts under the lock and checks all prerequisites before any change.
func (r *rehousing) begin(ctx context.Context) (err error) {
	if r.seen, err = r.seeMasters(ctx); err != nil {
		return err
	}
	if bare, err := onto(r.Cluster, r.seen); err != nil || !bare {
		return cmp.Or(err, error(&MovedError{Differ: []string{"the masters are no longer bare"}}))
	}
	if err := r.findFirst(ctx); err != nil {
		return err
	}
	if err := r.takeUpNote(); err != nil {
		return err
	}
	if err := r.stillThere(ctx); err != nil {
		return err
	}
	first := r.seen[r.seed().Name]
	if r.has(r.seed()) {
		return nil
	}
	all := room(r.seed().Name, r.source, first, r.note.Token)
	if tool, err := release.ParseEtcd(bundledEtcdutl(r.bundle)); err == nil && first.etcdutl == "" {
		all = append(all, fits("the bundle", r.source, masterSeen{restoreFacts: restoreFacts{etcdutl: tool.String()[1:]}})...)
	}
	return phase.Join(all...)
}

// takeUpNote loads the note of an interrupted run, or creates a new one.
func (r *rehousing) takeUpNote() error {
	for _, ih := range r.Cluster.ControlPlanes() {
		n := r.seen[ih.Name].note
		if n == nil || n.Done {
			continue
		}
		if n.SHA256 != r.source.sum {
			return &ConflictError{
				What: "a restore of another backup to these hosts was interrupted",
				Why:  fmt.Sprintf("%s started it at %s from %s, according to %s on %s", n.By, n.Began.UTC().Format(time.DateTime+"Z"), n.From, restoreFile, ih.Name),
				Run:  n.goOn() + "; to start over with this backup: ha-install reset INVENTORY, then the same command",
			}
		}
		// The seed's note is the most complete.
		if !r.resumed || ih.Name+"="+peerURL(ih) == n.Cluster {
			r.note, r.resumed = *n, true
		}
	}
	if !r.resumed {
		r.note = r.newNote(nil, r.first.Name+"="+peerURL(r.first))
		r.note.Onto = true
		return nil
	}
	if r.seed().Name == "" {
		return &ConflictError{
			What: "the inventory has no master " + r.note.Cluster,
			Why:  "an interrupted restore to these hosts uses it as the first etcd member",
			Run: "put it back into the inventory under this name and address. If the host is lost: make sure that it stays off, run ha-install reset INVENTORY " +
				"without it to clean the other hosts, then the same command to start over",
		}
	}
	if !r.established {
		r.first = r.seed()
	}
	return nil
}

// seed is the master whose etcd starts with the backup's data.
func (r *rehousing) seed() inventory.Host {
	for _, ih := range r.Cluster.ControlPlanes() {
		if ih.Name+"="+peerURL(ih) == r.note.Cluster {
			return ih
		}
	}
	return inventory.Host{}
}

// outlook describes the restore for the operator to approve.
func (r *rehousing) outlook() string {
	m := r.source.m
	var b strings.Builder
	fmt.Fprintf(&b, "backup   %s: revision %d, %d keys, of %s", r.source.dir, m.Snapshot.Revision, m.Snapshot.Keys, m.Time.UTC().Format(time.DateTime+"Z"))
	if !m.Quorum {
		b.WriteString("; taken WITHOUT QUORUM: the last acknowledged writes may be missing")
	}
	fmt.Fprintf(&b, "\nonto     %s, which are bare: %s starts etcd with the backup's data, the others join it", strings.Join(namesOf(r.Cluster.ControlPlanes()), ", "), r.seed().Name)
	if r.resumed {
		fmt.Fprintf(&b, "\nresumes  the run that %s started at %s", r.note.By, r.note.Began.Format(time.DateTime+"Z"))
	}
	fmt.Fprintf(&b, "\nlost     %s", r.note.Loss)
	fmt.Fprintf(&b, "\nnodes    %s from the backup will be deleted, and the new hosts register themselves; backups do not include pod data on local disks", strings.Join(slices.Sorted(maps.Keys(r.then.nodes)), ", "))
	if old := formerly(r.Cluster, m); len(old) > 0 {
		fmt.Fprintf(&b, "\nwarning  the old masters (%s) have to stay off: they would serve a cluster with the same CA", strings.Join(old, ", "))
	}
	if old := elsewhereThan(r.Cluster, r.then.kubelets); len(old) > 0 {
		fmt.Fprintf(&b, "\nwarning  all old hosts must be off (%s): their pods would keep running outside the API, or stop and lose their local data", strings.Join(old, ", "))
	}
	return b.String()
}
