package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/atrest"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/provision/workflow/timers"
)

// newHostsRestore restores a lost cluster from a backup to bare hosts. It is an apply whose
// first member starts with the backup's data and whose masters get the backup's keys. The
// rest of apply adapts the cluster to the new addresses and endpoint.
type newHostsRestore struct {
	*InPlace
	oldCluster snapshotCluster
	// atQuota means that the first member rejects writes until space is freed in its database.
	// kubeadm init would time out on it.
	atQuota bool
	lacks   timers.Lacks
	// records are those of unfinished work that the new masters get, by path.
	records map[string][]byte
}

// probeNewHosts probes all masters and reports whether this is a restore to new hosts.
func probeNewHosts(ctx context.Context, s *session.Session) (bool, error) {
	if err := s.RequireMasters(); err != nil {
		return false, err
	}
	seen, err := s.ReadMasters(ctx)
	if err != nil {
		return false, err
	}
	return targetsNewHosts(s.Cluster, seen)
}

// prepareNewHostsRestore verifies the backup, decrypts its keys and compares both with the
// inventory. It changes no host.
func prepareNewHostsRestore(ctx context.Context, s *session.Session, o Options) (r *newHostsRestore, err error) {
	leaveOutSilent(s)
	k, err := node.Open(ctx, s)
	if err != nil {
		return nil, err
	}
	o.Expected.Openers, o.Expected.CASHA256 = o.Openers, snapshot.CAFingerprint(ctx, s)
	r = &newHostsRestore{InPlace: &InPlace{Rebuild: &etcddata.Rebuild{Kit: k}, Options: o, Verb: "restore", FullCluster: s.Cluster}}
	if r.Source, err = localSource(ctx, s, o); err != nil {
		return nil, err
	}
	m := r.Source.Manifest
	if m.Keys == nil || len(o.Openers) == 0 {
		return nil, missingKeysError(m)
	}
	keys, err := backup.ReadKeys(filepath.Join(r.Source.Dir, backup.KeysFile), o.Openers, m.CASHA256, time.Now())
	if backup.StaysSealed(err) {
		return nil, missingKeysError(m)
	}
	if err != nil {
		return nil, err
	}
	if r.BackupSecrets, err = node.SecretsOfBackup(ctx, s.Cluster, keys.CA, keys.Encryption, keys.Carried); err != nil {
		return nil, err
	}
	if _, err := r.MasterFiles(ctx); err != nil {
		return nil, err
	}
	r.BackupSecrets.Identity, r.records = backup.IdentityIn(keys), rotationIn(keys)
	r.BackupSecrets.OfTrial = m.Snapshot.Trial
	if err := r.readOldCluster(ctx, keys.Encryption); err != nil {
		return nil, err
	}
	s.Cluster.AddDefaults(inventory.DefaultsIn(r.oldCluster.settings)) // its workloads may not bear newer ones
	if r.atQuota, err = SnapshotFillsQuota(s.Cluster, r.Source); err != nil {
		return nil, err
	}
	if r.lacks, err = timers.FindLacks(ctx, s); err != nil {
		return nil, err
	}
	var given *pki.CASet
	if s.Cluster.Spec.PKI.Directory != "" {
		if given, err = inputs.LoadProvidedCAWith(s, func() (*pki.CASet, error) { return keys.CA, nil }); err != nil {
			return nil, err
		}
	}
	return r, validateNewHostsRestore(s.Cluster, m, r.oldCluster, keys.CA, given)
}

// leaveOutSilent goes on without the workers that do not answer, and without such balancers if one is left.
// Later only workers may fail, because the balancers are set up in a chain.
func leaveOutSilent(s *session.Session) {
	hasBalancer := len(s.Connected(s.Cluster.Balancers())) > 0
	for name, why := range maps.Clone(s.Down()) {
		ih, _ := s.Cluster.HostByName(name)
		if (spare.Worker(ih) || hasBalancer) && !errors.As(why, new(*host.HostKeyError)) {
			s.LeaveOut(map[string]error{name: why})
		}
	}
	s.CanSpare(spare.Worker)
}

// rotationIn returns the backup's record of a rotation of the CAs. Clients have certificates of the new
// ones, so the rotation must go on to the same. The record of an endpoint's change ends with the old hosts.
func rotationIn(keys backup.KeySet) map[string][]byte {
	for _, f := range keys.Carried {
		if f.Path != state.RotationRecord.Path {
			continue
		}
		if r, err := pki.DecodeRotation(f.Content); err == nil && r.Finishing == (r.Next.Fingerprint() == keys.CA.Fingerprint()) {
			return map[string][]byte{f.Path: f.Content}
		}
	}
	return nil
}

// readOldCluster reads the snapshot as the new API servers will.
func (r *newHostsRestore) readOldCluster(ctx context.Context, encryption []byte) error {
	keys, err := atrest.Parse(encryption)
	if err != nil {
		return fmt.Errorf("the backup's encryption key: %w", err)
	}
	prefix := prefixOf(r.Cluster)
	r.oldCluster, err = readSnapshotCluster(r.Source.File, prefix, func(resource, key string, stored []byte) []byte {
		object, _ := keys.Open(ctx, resource, key, stored) // decoding fails for one that stays closed
		return object
	})
	if err == nil && r.oldCluster.prefix != prefix {
		return otherPrefixError(r.oldCluster.prefix, "the inventory", prefix)
	}
	return err
}

// missingKeysError refuses a backup whose keys are missing or cannot be decrypted.
func missingKeysError(m backup.Manifest) error {
	e := &failure.ConflictError{
		What: "all masters of the inventory are bare, and the backup's keys are not available",
		Why:  "new hosts need the cluster's CA and the encryption key for its Secrets: no host has them",
		Run:  "the same command with a way to decrypt " + backup.KeysFile + ": --identity FILE, or --passphrase-file FILE",
	}
	if m.Keys != nil {
		e.Why += ", and no identity on this machine opens the backup, which is sealed for " + snapshot.SealedFor(*m.Keys)
	} else {
		e.Why += ", and this backup was made without them"
		e.Run = "use a backup that has keys (ha-install backup list INVENTORY); if there is none, ha-install apply INVENTORY creates a new cluster"
	}
	return e
}

// begin probes the hosts under the lock and checks all prerequisites before any change.
func (r *newHostsRestore) begin(ctx context.Context) (err error) {
	if r.Seen, err = r.ReadMasters(ctx); err != nil {
		return err
	}
	if bare, err := targetsNewHosts(r.Cluster, r.Seen); err != nil || !bare {
		return cmp.Or(err, error(&session.StalePlanError{Differ: []string{"the masters are no longer bare"}}))
	}
	if err := r.FindStartingPoint(ctx); err != nil {
		return err
	}
	if err := r.resumeOrCreateNote(); err != nil {
		return err
	}
	if err := r.requireOldClusterOff(ctx); err != nil {
		return err
	}
	first := r.Seen[r.seed().Name]
	if r.HasNewData(r.seed()) {
		return nil
	}
	all := checkRestoreSpace(r.seed().Name, r.Source, first, r.Note.Token)
	if tool, err := release.ParseEtcd(bundledEtcdutl(r.Bundle)); err == nil && first.Etcdutl == "" {
		all = append(all, checkBackupVersions("the bundle", r.Source, state.Master{RestoreFacts: state.RestoreFacts{Etcdutl: tool.String()[1:]}})...)
	}
	return phase.Join(all...)
}

// resumeOrCreateNote loads the note of an interrupted run, or creates a new one.
func (r *newHostsRestore) resumeOrCreateNote() error {
	for _, ih := range r.Cluster.ControlPlanes() {
		n := r.Seen[ih.Name].Note
		if n == nil || n.Done {
			continue
		}
		if n.SHA256 != r.Source.Sum {
			return &failure.ConflictError{
				What: "a restore of another backup to these hosts was interrupted",
				Why:  fmt.Sprintf("%s started it at %s from %s, according to %s on %s", n.By, n.Began.UTC().Format(time.DateTime+"Z"), n.From, state.RestoreRecord.Path, ih.Name),
				Run:  n.ResumeCommand() + "; to start over with this backup: ha-install reset INVENTORY, then the same command",
			}
		}
		// The seed's note is the most complete.
		if !r.Resumed || ih.Name+"="+layout.PeerURL(ih) == n.Cluster {
			r.Note, r.Resumed = *n, true
		}
	}
	if !r.Resumed {
		r.Note = r.newNote(nil, r.First.Name+"="+layout.PeerURL(r.First))
		r.Note.NewHosts = true
		return nil
	}
	if r.seed().Name == "" {
		return &failure.ConflictError{
			What: "the inventory has no master " + r.Note.Cluster,
			Why:  "an interrupted restore to these hosts uses it as the first etcd member",
			Run: "put it back into the inventory under this name and address. If the host is lost: make sure that it stays off, run ha-install reset INVENTORY " +
				"without it to clean the other hosts, then the same command to start over",
		}
	}
	if !r.Established {
		r.First = r.seed()
	}
	return nil
}

// seed is the master whose etcd starts with the backup's data.
func (r *newHostsRestore) seed() inventory.Host {
	for _, ih := range r.Cluster.ControlPlanes() {
		if ih.Name+"="+layout.PeerURL(ih) == r.Note.Cluster {
			return ih
		}
	}
	return inventory.Host{}
}

// summary describes the restore for the operator to approve.
func (r *newHostsRestore) summary() string {
	m := r.Source.Manifest
	var b strings.Builder
	fmt.Fprintf(&b, "backup   %s: revision %d, %d keys, of %s", r.Source.Dir, m.Snapshot.Revision, m.Snapshot.Keys, m.Time.UTC().Format(time.DateTime+"Z"))
	if !m.Quorum {
		b.WriteString("; taken WITHOUT QUORUM: the last acknowledged writes may be missing")
	}
	if origin := m.Origin(); origin != "" {
		b.WriteString("\nmoment   " + origin)
	}
	fmt.Fprintf(&b, "\nonto     %s, which are bare: %s starts etcd with the backup's data, the others join it", strings.Join(inventory.HostNames(r.Cluster.ControlPlanes()), ", "), r.seed().Name)
	if r.Resumed {
		fmt.Fprintf(&b, "\nresumes  the run that %s started at %s", r.Note.By, r.Note.Began.Format(time.DateTime+"Z"))
	}
	fmt.Fprintf(&b, "\nlost     %s", r.Note.Loss)
	fmt.Fprintf(&b, "\nlink     this machine sends up to %s of data, compressed, besides the software", units.Bytes(r.Source.Size))
	fmt.Fprintf(&b, "\nnodes    %s from the backup will be deleted, and the new hosts register themselves; backups do not include pod data on local disks", strings.Join(slices.Sorted(maps.Keys(r.oldCluster.Nodes)), ", "))
	if m.Snapshot.Trial {
		return b.String() + "\n" + trialSummary
	}
	if old := oldMemberAddresses(r.Cluster, m); len(old) > 0 {
		fmt.Fprintf(&b, "\nwarning  the old masters (%s) have to stay off: they would serve a cluster with the same CA", strings.Join(old, ", "))
	}
	if old := addressesNotIn(r.Cluster, r.oldCluster.kubelets); len(old) > 0 {
		fmt.Fprintf(&b, "\nwarning  all old hosts must be off (%s): their pods would keep running outside the API, or stop and lose their local data", strings.Join(old, ", "))
	}
	return b.String()
}
