package autobackup

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/copies"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/relay"
	"github.com/ha-install/ha-install/provision/schedule"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/sshconn"
	"github.com/ha-install/ha-install/templates"
)

const (
	// copyBudget bounds all copies of a backup, so that a timeout is reported before systemd
	// kills the program.
	copyBudget = 100 * time.Minute
	// maxCopyRetryDelay caps the delay before a failed copy is retried, normally a quarter period.
	maxCopyRetryDelay = time.Hour
)

// scheduledCopier sends one of this master's backups to the configured locations.
type scheduledCopier struct {
	ScheduledRun
	view schedule.View
	cfg  *tls.Config // with this master's certificate for etcd
	made backup.Manifest

	mu        sync.Mutex
	pruneErrs []error // the copy succeeded, but older ones were not removed
}

// copy sends a backup to the locations not known to have it, and records the result in
// s. It needs no lock: the backup is recorded, so no other master takes one for this
// period.
func (t ScheduledRun) copy(ctx context.Context, view schedule.View, cfg *tls.Config, records *schedule.Records, s *schedule.State, dir string) error {
	e := backup.Read(dir)
	if e.Err != nil {
		return fmt.Errorf("%s: %w", dir, e.Err)
	}
	c := &scheduledCopier{ScheduledRun: t, view: view, cfg: cfg, made: e.Manifest}
	all, name := c.destinations(), filepath.Base(dir)
	var missing []snapshot.CopyDestination
	for _, to := range all {
		if !s.Sent.At(name, to.Name) {
			missing = append(missing, to)
		}
	}
	within, cancel := context.WithTimeout(ctx, copyBudget)
	defer cancel()
	made, failed := snapshot.SendTo(within, e, missing, func(one snapshot.CopyResult) { phase.Tell(ctx, one.String()) })
	s.Sent = mergeCopyResults(s.Sent, name, all, made, t.Now())
	if s.Last != nil && s.Last.Path == dir && s.Last.Host == view.Self.Name {
		s.Last.Copies = s.Sent.Copies
	}
	recording := records.Amend(ctx, schedule.BackupRecord{Host: view.Self.Name, Path: dir, Copies: s.Sent.Copies})
	if failed != nil {
		failed.Run = "nothing: the copy is retried automatically; ha-install status INVENTORY shows the result"
		return errors.Join(append(c.pruneErrs, failed, recording)...)
	}
	return errors.Join(append(c.pruneErrs, recording)...)
}

// mergeCopyResults returns the state of all locations after copies to some of them.
func mergeCopyResults(before *schedule.Sent, name string, all []snapshot.CopyDestination, made []snapshot.CopyResult, now time.Time) *schedule.Sent {
	after := &schedule.Sent{Backup: name, Tried: now.UTC()}
	for _, to := range all {
		c := schedule.Copy{Place: to.Name}
		for _, m := range made {
			if m.Place == to.Name && !before.At(name, to.Name) {
				c.Err = m.Err
			}
		}
		after.Copies = append(after.Copies, c)
	}
	return after
}

// copyMissing retries the failed or unstarted copies of this master's newest backup. The
// destination may be back.
func (t ScheduledRun) copyMissing(ctx context.Context, view schedule.View, cfg *tls.Config, records *schedule.Records, s *schedule.State, own []backup.Entry) error {
	if len(own) == 0 || len(t.Config.Copies) == 0 {
		s.Sent = nil
		return nil
	}
	name := filepath.Base(own[0].Path)
	if s.Sent != nil && s.Sent.Backup == name {
		c := scheduledCopier{ScheduledRun: t, view: view, made: own[0].Manifest}
		all := c.destinations()
		s.Sent.Copies = slices.DeleteFunc(s.Sent.Copies, func(at schedule.Copy) bool { // locations that are no longer configured
			return !slices.ContainsFunc(all, func(to snapshot.CopyDestination) bool { return to.Name == at.Place })
		})
		there := func(to snapshot.CopyDestination) bool { return s.Sent.At(name, to.Name) }
		if !slices.ContainsFunc(all, func(to snapshot.CopyDestination) bool { return !there(to) }) || t.Now().Sub(s.Sent.Tried) < min(t.Config.Every/4, maxCopyRetryDelay) {
			return nil
		}
	}
	return t.copy(ctx, view, cfg, records, s, own[0].Path)
}

// destinations returns the copy destinations. A location on the masters yields one for each
// other voter, according to a quorum read of etcd.
func (c *scheduledCopier) destinations() []snapshot.CopyDestination {
	var all []snapshot.CopyDestination
	configured := c.Config.Copies
	if c.made.Snapshot.Trial {
		configured = onMastersOnly(configured)
	}
	for _, to := range configured {
		at, err := to.Place()
		if err == nil && at.Scheme == inventory.CopyMasters {
			for _, v := range c.view.Voters {
				if v.ID != c.view.Self.ID {
					all = append(all, snapshot.CopyDestination{Name: to.To + " on " + v.Name, Send: func(ctx context.Context, e backup.Entry) (bool, error) {
						return c.toMaster(ctx, v, to.To+" on "+v.Name, at.Dir, e)
					}})
				}
			}
			continue
		}
		place := snapshot.CopyLocation{
			Name: to.To,
			Open: func(ctx context.Context) (*copies.Place, error) { return openFromMaster(ctx, to) },
		}
		all = append(all, snapshot.CopyDestination{Name: to.To, Send: func(ctx context.Context, e backup.Entry) (there bool, err error) {
			seal, err := c.seal(ctx)
			if err != nil {
				return false, err
			}
			err = place.Use(ctx, func(p *copies.Place) (err error) {
				if there, err = p.Send(ctx, e, seal); err == nil {
					c.pruneLocation(ctx, p, filepath.Base(e.Path))
				}
				return err
			})
			return there, err
		}})
	}
	return all
}

// openFromMaster opens a location with the configured credentials only, ignoring any
// others on the master.
func openFromMaster(ctx context.Context, to templates.ScheduledCopy) (*copies.Place, error) {
	c := inventory.BackupCopy{
		To: to.To, Endpoint: to.Endpoint, Region: to.Region,
		CredentialsFile: to.CredentialsFile, CAFile: to.CAFile,
	}
	s := to.Server
	if s == nil {
		return copies.Open(ctx, c, "/")
	}
	config := sshconn.Config{
		Name: to.To, Address: s.Address, Port: s.Port, User: s.User,
		IdentitiesOnly: true, KnownHosts: []string{s.KnownHosts},
	}
	for _, file := range s.IdentityFiles {
		config.IdentityFiles = append(config.IdentityFiles, sshconn.Identity{Path: file, Required: true})
	}
	return copies.OnServer(ctx, c, config)
}

// scheduledInSameHistory selects the copies that retention applies to at a destination. Copies that an operator
// sent are kept. So are those of another history: the cluster that this one was restored from may still run.
func scheduledInSameHistory(made backup.Manifest) func(backup.Manifest) bool {
	return func(m backup.Manifest) bool { return m.Scheduled && m.SameHistory(made) }
}

// scheduledOnSameMasters selects the copies that retention applies to on a master. Those from before a restore in place
// or a recovery expire too, or they would fill its disk. The directory may be a mount that other hosts share.
func scheduledOnSameMasters(made backup.Manifest) func(backup.Manifest) bool {
	return func(m backup.Manifest) bool {
		return m.Scheduled && m.CASHA256 == made.CASHA256 && (m.SameHistory(made) || m.RanOn(made.PeerAddresses()))
	}
}

// pruneLocation applies the retention count at a location whose new copy was just read back.
func (c *scheduledCopier) pruneLocation(ctx context.Context, p *copies.Place, name string) {
	pruned, err := snapshot.PruneAt(ctx, p, c.Config.Cluster, snapshot.PruneOptions{
		Rule: backup.Rule{Keep: c.Config.Keep, Younger: c.Config.KeepFor()}, Now: c.Now(),
		Only: scheduledInSameHistory(c.made), Verified: name,
	})
	for _, one := range pruned {
		err = errors.Join(err, one.Err)
	}
	if err != nil {
		c.recordPruneError(p.String(), err)
	}
}

func (c *scheduledCopier) recordPruneError(place string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pruneErrs = append(c.pruneErrs, fmt.Errorf("%s: prune: %w", place, err))
}

// toMaster sends the backup to another master, which verifies it and prunes old copies.
func (c *scheduledCopier) toMaster(ctx context.Context, v schedule.Voter, name, dir string, e backup.Entry) (bool, error) {
	address, err := receiverAddress(v)
	if c.Receiver != nil {
		address, err = c.Receiver(v.Name), nil
	}
	if err != nil {
		return false, fmt.Errorf("%s: %w", name, err)
	}
	there, err := relay.Send(ctx, address, c.cfg, dir, e)
	var pruning *relay.PruneError
	if errors.As(err, &pruning) {
		c.recordPruneError(name, errors.New(pruning.Why))
		err = nil
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return there, err
}

// receiverAddress returns the address at which a master receives copies, on the IP of its etcd.
func receiverAddress(v schedule.Voter) (string, error) {
	u, err := url.Parse(v.ClientURL)
	if err != nil || u.Hostname() == "" {
		return "", fmt.Errorf("etcd reports an invalid client URL %q", v.ClientURL)
	}
	return net.JoinHostPort(u.Hostname(), strconv.Itoa(templates.ReceivePort)), nil
}

// Receive accepts a copy of another master's backup from conn, if this master is
// configured to store copies.
func (t ScheduledRun) Receive(ctx context.Context, conn net.Conn) error {
	cfg, err := t.receiverTLS(ctx)
	if err != nil {
		conn.Close()
		return err
	}
	if t.Now == nil {
		t.Now = time.Now
	}
	return relay.Receiver{
		Cluster: t.Config.Cluster, CASHA256: t.master().CAFingerprint(ctx), Directories: t.Config.ReceivesIn(), Root: t.Root, Spare: backupHeadroom,
		Took: func(ctx context.Context, store backup.Store, e backup.Entry) error {
			return t.pruneStore(ctx, store, e.Path, scheduledOnSameMasters(e.Manifest))
		},
	}.Serve(ctx, conn, cfg)
}

// receiverTLS serves etcd's server certificate and authenticates senders with etcd's CA.
func (t ScheduledRun) receiverTLS(ctx context.Context) (*tls.Config, error) {
	cfg, err := session.EtcdClientTLS(ctx, t.master())
	if err != nil {
		return nil, err
	}
	var pem [2][]byte
	for i, name := range []string{"etcd/server.crt", "etcd/server.key"} {
		if pem[i], err = t.master().ReadFile(ctx, path.Join(kubehost.PKIDir, name)); err != nil {
			return nil, err
		}
	}
	pair, err := tls.X509KeyPair(pem[0], pem[1])
	if err != nil {
		return nil, fmt.Errorf("etcd's own certificate: %w", err)
	}
	return &tls.Config{ClientCAs: cfg.RootCAs, Certificates: []tls.Certificate{pair}}, nil
}

// checkCopies checks that the credentials for all locations are on this host. It makes
// no connections.
func (t ScheduledRun) checkCopies(ctx context.Context) error {
	for _, file := range t.Config.KeyFiles() {
		if _, err := os.Stat(file); err != nil {
			return err
		}
	}
	if len(t.Config.ReceivesIn()) == 0 {
		return nil
	}
	_, err := t.receiverTLS(ctx)
	return err
}
