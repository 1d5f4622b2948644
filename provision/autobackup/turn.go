package autobackup

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/schedule"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/state"
	"github.com/ha-install/ha-install/templates"
)

// ScheduledRun is one run of the backup timer on a master.
type ScheduledRun struct {
	Config  templates.BackupConfig
	Version string // of the program
	State   string // path of the file that records the outcome

	// Overrides for tests; leave them zero on a real master.
	Root     string // prefix for the paths of the cluster's files
	Endpoint string // of this master's etcd
	Room     func(needed int64) error
	Now      func() time.Time
	Receiver func(master string) string // the address at which a master receives copies
}

const (
	localEtcdURL = "https://127.0.0.1:2379"
	// backupHeadroom is the number of bytes that a backup must leave free. etcd usually shares
	// the disk.
	backupHeadroom = 1 << 30
)

// localFiles reads files on the local machine.
type localFiles struct{ root string }

func (l localFiles) ReadFile(_ context.Context, path string) ([]byte, error) {
	return os.ReadFile(filepath.Join(l.root, path))
}

// localMaster is the local master as the source of a backup.
type localMaster struct {
	localFiles
	cluster string
}

func (m localMaster) CommonSecrets(ctx context.Context) (*node.Secrets, error) {
	return node.ReadSecrets(ctx, m, m.cluster)
}

func (m localMaster) CAFingerprint(ctx context.Context) string {
	seen, err := state.ReadMarker(ctx, m)
	if err != nil || seen.Cluster != m.cluster {
		return ""
	}
	return seen.CASHA256
}

func (m localMaster) RunningVersion(ctx context.Context, _ string) string {
	pod, err := m.ReadFile(ctx, layout.APIServerManifest)
	if err != nil {
		return ""
	}
	v, _ := state.ImageVersion(layout.APIServerManifest, pod)
	return v
}

// Run takes a backup if one is due and it is this master's turn. It also records the
// outcome in the state file.
func (t ScheduledRun) Run(ctx context.Context, run *phase.Runner) (outcome string, err error) {
	if t.Now == nil {
		t.Now = time.Now
	}
	s, reading := schedule.ReadState(t.State)
	if reading != nil {
		s = schedule.State{} // the state is only history
	}
	if s.Since.IsZero() {
		s.Since = t.Now().UTC()
	}
	outcome, err = t.backupIfDue(ctx, run, &s)
	s.At, s.Outcome, s.Err = t.Now().UTC(), outcome, ""
	if err != nil {
		s.Err = err.Error()
	}
	return outcome, errors.Join(err, s.Write(t.State))
}

// Check verifies that scheduled backups can run here: the configuration is valid and
// etcd answers a quorum read.
func (t ScheduledRun) Check(ctx context.Context) error {
	if _, err := backup.SealFor(t.Config.Recipients, "", ""); err != nil {
		return err
	}
	records, _, err := t.open(ctx)
	if err != nil {
		return err
	}
	defer records.Close()
	if _, err := records.ReadView(ctx); err != nil {
		return err
	}
	return t.checkCopies(ctx)
}

func (t ScheduledRun) master() localMaster { return localMaster{localFiles{t.Root}, t.Config.Cluster} }

func (t ScheduledRun) endpoint() string {
	if t.Endpoint != "" {
		return t.Endpoint
	}
	return localEtcdURL
}

func (t ScheduledRun) open(ctx context.Context) (*schedule.Records, *tls.Config, error) {
	cfg, err := session.EtcdClientTLS(ctx, t.master())
	if err != nil {
		return nil, nil, err
	}
	records, err := schedule.Open(ctx, t.endpoint(), cfg)
	return records, cfg, err
}

func (t ScheduledRun) backupIfDue(ctx context.Context, run *phase.Runner, s *schedule.State) (string, error) {
	records, cfg, err := t.open(ctx)
	if err != nil {
		return "", err
	}
	defer records.Close()
	view, err := records.ReadView(ctx)
	if err != nil {
		return "", err
	}
	if view.Last != nil {
		s.Last = view.Last
	}
	own, err := t.localBackups(ctx, view.Cluster)
	if err != nil {
		return "", err
	}
	d := schedule.Decide(schedule.Facts{Now: t.Now(), Every: t.Config.Every, Grace: t.Config.Grace(), Self: view.Self.Name, Masters: view.Names(), Last: view.Last, Own: backupTimes(own), Recorded: s.Recorded})
	switch {
	case d.Kind == schedule.Nothing, d.Kind == schedule.Wait:
		return d.Why, t.copyMissing(ctx, view, cfg, records, s, own)
	case view.Holder != "":
		return view.Holder + " is making the backup of this period", nil
	}
	turn, working, err := records.Take(ctx, view)
	if errors.Is(err, schedule.ErrTaken) {
		return err.Error(), nil
	}
	if err != nil {
		return "", err
	}
	defer turn.End(ctx)
	note, made, freed, err := t.takeFreeingSpace(working, run, d, view, turn, cfg, own)
	if lost := context.Cause(working); err != nil && errors.Is(lost, schedule.ErrLost) {
		err = errors.Join(lost, err)
	}
	if err == nil {
		err = turn.Record(working, note)
	}
	if err != nil {
		return "", err
	}
	s.Recorded = note.Time
	s.Last = &note
	turn.End(ctx) // copying is slow and does not need the lock
	if len(t.Config.Copies) > 0 {
		err = t.copy(ctx, view, cfg, records, s, made.Path)
	}
	return "made " + note.Path + freed, errors.Join(err, t.prune(ctx, made))
}

// localBackups returns this master's complete backups of this cluster, newest first. The cluster
// ID excludes backups from before a restore. The CA set excludes those from before a
// reset, since the ID derives from a master's address and may repeat.
func (t ScheduledRun) localBackups(ctx context.Context, cluster quorum.MemberID) ([]backup.Entry, error) {
	all, err := backup.In(t.Config.Directory, t.Config.Cluster).List()
	ca := t.master().CAFingerprint(ctx)
	var own []backup.Entry
	for _, e := range all {
		if m := e.Manifest; e.Err == nil && m.Cluster == t.Config.Cluster && m.ClusterID == cluster && m.CASHA256 == ca {
			own = append(own, e)
		}
	}
	return own, err
}

func backupTimes(entries []backup.Entry) []time.Time {
	var all []time.Time
	for _, e := range entries {
		all = append(all, e.Manifest.Time)
	}
	return all
}

// takeOrAdopt takes the period's backup, or adopts one that was taken but not recorded.
func (t ScheduledRun) takeOrAdopt(ctx context.Context, run *phase.Runner, d schedule.Decision, view schedule.View, turn *schedule.Turn, cfg *tls.Config, own []backup.Entry) (schedule.BackupRecord, snapshot.Result, error) {
	for _, e := range own {
		if d.Kind != schedule.Adopt || e.Manifest.Time.Before(d.Period) {
			break
		}
		r, err := backup.Verify(ctx, e.Path, backup.Expected{Cluster: t.Config.Cluster, CASHA256: t.master().CAFingerprint(ctx)})
		if err != nil {
			return schedule.BackupRecord{}, snapshot.Result{}, err
		}
		if r.Whole {
			made := snapshot.Result{Path: e.Path, Manifest: e.Manifest}
			return backupRecordOf(made, d, view), made, nil
		}
	}
	seal, err := backup.SealFor(t.Config.Recipients, "", "")
	if err != nil {
		return schedule.BackupRecord{}, snapshot.Result{}, err
	}
	members := etcd.NewMembers(t.targets(view, cfg), nil)
	defer members.Close()
	made, err := snapshot.TakeOnMaster(ctx, t.master(), members, t.Config.Cluster, t.Version, snapshot.Options{
		Directory: t.Config.Directory, Seal: seal, Spare: backupHeadroom, Prefer: view.Self.Name, Sure: turn.Held, Room: t.Room, Scheduled: true,
	}, run)
	return backupRecordOf(made, d, view), made, err
}

// targets returns the voters as this master reaches them: its own over loopback, the
// others at their addresses, all with its own certificate.
func (t ScheduledRun) targets(view schedule.View, cfg *tls.Config) []etcd.Target {
	var targets []etcd.Target
	for _, m := range view.Voters {
		target := etcd.Target{
			Name: m.Name, PeerURL: m.PeerURL, ClientURL: m.ClientURL, RemoteURL: m.ClientURL, Dial: (&net.Dialer{}).DialContext,
			TLS: func(context.Context) (*tls.Config, error) { return cfg, nil },
		}
		if m.ID == view.Self.ID {
			target.ClientURL = t.endpoint()
		}
		targets = append(targets, target)
	}
	return targets
}

func backupRecordOf(b snapshot.Result, d schedule.Decision, view schedule.View) schedule.BackupRecord {
	m := b.Manifest
	return schedule.BackupRecord{ClusterID: view.Cluster, Period: d.Period, Time: m.Time, Took: m.Took, Host: view.Self.Name, Path: b.Path, From: m.From,
		Revision: m.Snapshot.Revision, Bytes: m.Snapshot.Bytes, SHA256: m.Snapshot.SHA256, Keys: m.Keys != nil}
}

// prune removes this cluster's backups beyond the retention count. It selects them by CA
// set, so backups from before a restore expire too.
func (t ScheduledRun) prune(ctx context.Context, made snapshot.Result) error {
	return t.pruneStore(ctx, backup.In(t.Config.Directory, t.Config.Cluster), made.Path, func(m backup.Manifest) bool { return m.CASHA256 == made.Manifest.CASHA256 })
}

// pruneStore applies the retention count to the backups for which selected is true. The new
// backup is verified and always kept. Older ones are checked only by size, so that a run
// need not read them all.
func (t ScheduledRun) pruneStore(ctx context.Context, store backup.Store, made string, selected func(backup.Manifest) bool) error {
	found, err := store.List()
	if err != nil {
		return err
	}
	var all []backup.Entry
	for _, e := range found {
		if selected(e.Manifest) {
			all = append(all, e)
		}
	}
	decisions := backup.Decide(all, t.Config.Cluster, backup.Rule{Keep: t.Config.Keep}, t.Now(), func(e backup.Entry) bool {
		info, err := os.Stat(filepath.Join(e.Path, backup.SnapshotFile))
		return err == nil && info.Size() == e.Manifest.Snapshot.Bytes
	})
	for _, f := range decisions {
		if !f.Remove || f.Path == made {
			continue
		}
		if err := store.Remove(f.Entry); err != nil {
			return fmt.Errorf("prune: %w", err)
		}
		phase.Tell(ctx, "removed "+f.Path+": "+f.Why)
	}
	return nil
}

// LoadScheduledRun reads the configuration of a scheduled run on a master.
func LoadScheduledRun(config, version string) (ScheduledRun, error) {
	c, err := schedule.ReadConfig(config)
	return ScheduledRun{Config: c, Version: version, State: templates.BackupStatePath}, err
}

// ScheduledRunConfig is the path of a scheduled run's configuration on a master.
const ScheduledRunConfig = templates.BackupConfigPath
