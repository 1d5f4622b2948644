package timers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/backup/relay"
	"github.com/ha-install/ha-install/provision/backup/restorable"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates"
)

const (
	// copyBudget bounds all copies of a run, so that a timeout is reported before systemd kills the program.
	copyBudget = 100 * time.Minute
	// lookTicks is the time between two looks at the destinations. Each costs requests, and all masters look.
	lookTicks = 3
)

// sendToDestinations sends each destination the backups that it lacks, as its listing shows them now.
func (k *tick) sendToDestinations(ctx context.Context) error {
	held, err := k.holdings(ctx)
	own, before := restorable.Judge(held).Of(k.history), k.state.Sent
	if err != nil || len(own) == 0 || len(k.Config.Copies) == 0 {
		k.state.Sent = nil
		return err
	}
	newest := own[0].Base
	all := k.destinations(own)
	// Half a tick allows for the timer's jitter.
	if before != nil && before.Backup == newest.Name() && k.now().Sub(before.Tried).Abs() < lookTicks*k.Config.Tick()-k.Config.Tick()/2 {
		before.Copies = slices.DeleteFunc(before.Copies, func(c schedule.Copy) bool { // those that are no longer configured
			return !slices.ContainsFunc(all, func(to snapshot.CopyDestination) bool { return to.Name == c.Place })
		})
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, copyBudget)
	defer cancel()
	return k.noteResults(newest, parallel.Map(all, func(to snapshot.CopyDestination) sendResult {
		_, err := to.Send(ctx, newest)
		return sendResult{to.Name, err}
	}))
}

type sendResult struct {
	place string
	err   error
}

// noteResults leaves out a destination to which another master is sending, because nothing is known of it yet.
func (k *tick) noteResults(newest backup.Entry, results []sendResult) error {
	k.state.Sent = &schedule.Sent{Backup: newest.Name(), Tried: k.now()}
	failed := &snapshot.CopiesError{
		Path: newest.Path, Places: len(results), Run: "nothing: the copy is retried automatically; ha-install status INVENTORY shows the result",
	}
	var pruning error
	for _, r := range results {
		_, onlyPruning := errors.AsType[*relay.PruneError](r.err)
		c := schedule.Copy{Place: r.place}
		switch {
		case errors.Is(r.err, schedule.ErrTaken):
			continue
		case onlyPruning:
			pruning = errors.Join(pruning, r.err)
		case r.err != nil:
			c.Err, failed.Failed = r.err.Error(), append(failed.Failed, r.err)
		}
		k.state.Sent.Copies = append(k.state.Sent.Copies, c)
	}
	if len(failed.Failed) > 0 {
		return errors.Join(pruning, failed)
	}
	return pruning
}

// destinations returns those of the inventory. A directory on the masters yields one for each other voter, and gets
// only what this master has taken.
func (k *tick) destinations(own restorable.Spans) (all []snapshot.CopyDestination) {
	configured, newest := k.Config.Copies, own[0].Base.Manifest
	if newest.Snapshot.Trial {
		configured = onMastersOnly(configured)
	}
	for _, to := range configured {
		at, err := to.Place()
		if err != nil || at.Scheme != inventory.CopyMasters {
			all = append(all, k.remote(to, own))
			continue
		}
		for _, v := range k.others() {
			if !isCopy(newest, k.view.Self.Name) {
				all = append(all, k.directoryOn(v, to.To+" on "+v.Name, at.Dir))
			}
		}
	}
	return all
}

// directoryOn sends each backup once, because the receiver reads a whole copy that it has already.
func (k *tick) directoryOn(v schedule.Voter, name, dir string) snapshot.CopyDestination {
	return snapshot.CopyDestination{Name: name, Send: func(ctx context.Context, e backup.Entry) (bool, error) {
		if k.state.Sent.At(e.Name(), name) {
			return true, nil
		}
		return false, k.toMaster(ctx, v, name, dir, e)
	}}
}

func (k *tick) remote(to templates.ScheduledCopy, own restorable.Spans) snapshot.CopyDestination {
	place := snapshot.CopyLocation{Name: to.To, Open: func(ctx context.Context) (*copies.Place, error) { return openFromMaster(ctx, to) }}
	return snapshot.CopyDestination{Name: to.To, Send: func(ctx context.Context, _ backup.Entry) (bool, error) {
		return false, place.Use(ctx, func(p *copies.Place) error { return k.fill(ctx, p, own) })
	}}
}

// fill sends a destination what it lacks, newest first, and then prunes it.
func (k *tick) fill(ctx context.Context, p *copies.Place, own restorable.Spans) error {
	there, err := p.Backups(ctx, k.Config.Cluster)
	if err != nil {
		return err
	}
	lacking := k.lacking(ctx, own, there)
	if len(lacking) == 0 {
		return nil
	}
	seal, err := k.seal(ctx)
	if err != nil {
		return err
	}
	turn, sending, err := k.records.TakeSending(ctx, k.view, p.String())
	if err != nil {
		return err
	}
	defer turn.End(ctx)
	for _, e := range lacking {
		if _, err := p.Send(sending, e, seal); err != nil {
			return err
		}
		phase.Tell(ctx, "sent "+e.Name()+" to "+p.String())
	}
	return k.pruneDestination(sending, p, lacking[0].Name())
}

// lacking returns the own backups that the retention would keep at a destination, and that are not complete there.
func (k *tick) lacking(ctx context.Context, own restorable.Spans, there []backup.Entry) (lacking []backup.Entry) {
	both := restorable.Holdings{Backups: slices.Clone(there)} // first, so that the judge prefers them
	for _, s := range own {
		both.Backups = append(both.Backups, s.Base)
	}
	var counted []backup.Entry
	prunable := k.prunable(ctx)
	for _, s := range restorable.Judge(both) {
		if prunable(s.Base.Manifest) {
			counted = append(counted, s.Base)
		}
	}
	for _, d := range backup.Decide(counted, k.Config.Cluster, k.rule(), k.now(), func(backup.Entry) bool { return true }) {
		if !d.Remove && slices.ContainsFunc(own, func(s restorable.Span) bool { return s.Base.Path == d.Path }) {
			lacking = append(lacking, d.Entry)
		}
	}
	return lacking
}

// prunable selects the copies that retention applies to at a destination. Copies that an operator sent are kept. So
// are those of another cluster ID: the cluster that this one was restored from may still run.
func (k *tick) prunable(ctx context.Context) func(backup.Manifest) bool {
	cas := k.ownCAs(ctx)
	return func(m backup.Manifest) bool {
		return m.Scheduled && m.ClusterID == k.view.Cluster && slices.Contains(cas, m.CASHA256)
	}
}

// pruneDestination applies the retention at a destination whose new copy was just read back.
func (k *tick) pruneDestination(ctx context.Context, p *copies.Place, verified string) error {
	pruned, err := snapshot.PruneAt(ctx, p, k.Config.Cluster, snapshot.PruneOptions{Rule: k.rule(), Now: k.now(), Only: k.prunable(ctx), Verified: verified})
	for _, one := range pruned {
		err = errors.Join(err, one.Err)
	}
	if err != nil {
		return &relay.PruneError{Why: err.Error()}
	}
	return nil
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

// copyToOthers copies a backup into the other masters' own directories. It returns why some did not get it.
func (k *tick) copyToOthers(ctx context.Context, e backup.Entry) []error {
	failed := parallel.Map(k.others(), func(v schedule.Voter) error { return k.toMaster(ctx, v, "copy to "+v.Name, templates.BackupDir, e) })
	return slices.DeleteFunc(failed, func(err error) bool { return err == nil })
}

// toMaster sends the backup to another master, which verifies it and prunes old copies.
func (k *tick) toMaster(ctx context.Context, v schedule.Voter, name, dir string, e backup.Entry) error {
	address, err := k.receiverAddress(v)
	if err == nil {
		_, err = relay.Send(ctx, address, k.tls, dir, e)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// receiverAddress returns the address at which a master receives copies, on the IP of its etcd.
func (t ScheduledRun) receiverAddress(v schedule.Voter) (string, error) {
	if t.Receiver != nil {
		return t.Receiver(v.Name), nil
	}
	u, err := url.Parse(v.ClientURL)
	if err != nil || u.Hostname() == "" {
		return "", fmt.Errorf("etcd reports an invalid client URL %q", v.ClientURL)
	}
	return net.JoinHostPort(u.Hostname(), strconv.Itoa(templates.ReceivePort)), nil
}

// Receive serves another master on conn: it accepts a copy of a backup, or says what this master can restore.
func (t ScheduledRun) Receive(ctx context.Context, conn net.Conn) error {
	cfg, err := t.receiverTLS(ctx)
	if err != nil {
		conn.Close()
		return err
	}
	return relay.Receiver{
		Cluster: t.Config.Cluster, CASHA256: t.master().CAFingerprint(ctx), Root: t.Root,
		Directories: append(t.Config.ReceivesIn(), templates.BackupDir), MakeSpace: t.makeSpace, Standing: t.standing,
		Took: func(ctx context.Context, store backup.Store, e backup.Entry) error {
			s, _ := schedule.ReadState(t.State) // without its name, this master takes no backup for a copy
			return t.prune(ctx, store, e, s.Self)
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
