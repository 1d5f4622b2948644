package backupcmd

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/exitcode"
	"github.com/ha-install/ha-install/cmd/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/boot"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/templates"
)

const proveHelp = `--prove is the test restore for cron or CI. It looks for the newest backup at each
location in spec.backup.copies, on the masters and on this machine, and prefers the copy
that would outlast the cluster. It downloads that copy, boots it with the backup's own
keys, and compares what the API server serves with what etcd stores. It fails with 15 if
a stored object cannot be read, and with 18 if a location cannot. It keeps no files.`

// Proof is what --prove adds to the output of `backup verify -o json`.
type Proof struct {
	Passed   bool     `json:"passed"`
	Place    string   `json:"place"` // where the backup was taken from
	Problems []string `json:"problems"`
}

// candidate is a backup at one location.
type candidate struct {
	backup.Entry
	place string
	from  *inventory.BackupCopy // nil on this machine
}

// proofRun is one run of `backup verify --prove`.
type proofRun struct {
	c       *cobra.Command
	set     backupSet
	want    backup.Expected
	offline bool
	boot    boot.Options

	result   VerifyOutput
	problems []error
}

// locations returns where backups may be, beginning with those that outlast the cluster.
func (p *proofRun) locations() []inventory.BackupCopy {
	if p.set.cluster == nil {
		return nil
	}
	var elsewhere, onMasters []inventory.BackupCopy
	for _, to := range p.set.cluster.Spec.Backup.Copies {
		if (snapshot.CopyOptions{To: []inventory.BackupCopy{to}}).OnMasters() {
			onMasters = append(onMasters, to)
		} else {
			elsewhere = append(elsewhere, to)
		}
	}
	if p.set.cluster.Spec.Backup.Schedule != "" {
		onMasters = append(onMasters, inventory.BackupCopy{To: string(inventory.CopyMasters) + "://" + templates.BackupDir})
	}
	if p.offline {
		return elsewhere
	}
	return append(elsewhere, onMasters...)
}

// candidates lists all locations, newest first. One that cannot be listed may hold a newer backup, so it is a problem.
func (p *proofRun) candidates() (all []candidate) {
	for _, to := range p.locations() {
		o := snapshot.CopyOptions{To: []inventory.BackupCopy{to}}
		s, end := connectForCopies(p.c.Context(), p.set.cluster, p.set.base, o)
		for _, listing := range snapshot.ListCopies(p.c.Context(), s, o) {
			if listing.Err != nil {
				p.problems = append(p.problems, fmt.Errorf("%w could not be listed: %w", exitcode.ErrCopies, listing.Err))
			}
			for _, found := range listing.Copies {
				all = append(all, candidate{found.Entry(), listing.Place, &to})
			}
		}
		end()
	}
	for _, e := range p.set.all {
		if m := e.Manifest; p.set.cluster == nil || !m.Snapshot.Trial && m.Derived == nil { // those prove nothing about the cluster's backups
			all = append(all, candidate{Entry: e, place: p.set.directory})
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(b.Name(), a.Name()) })
	return all
}

// newestOwn passes over the backups of a namesake on other hosts, unless there are no others. It does not pass
// over one whose manifest is damaged.
func newestOwn(all []candidate, cluster *inventory.Cluster) candidate {
	if cluster == nil {
		return all[0]
	}
	entries := make([]backup.Entry, len(all))
	for i, c := range all {
		entries[i] = c.Entry
	}
	ours := ownerOf(cluster).Past(entries)
	return all[max(0, slices.IndexFunc(all, func(c candidate) bool { return c.Err != nil || ours(c.Manifest) }))]
}

// fetch returns the verification of the backup. It downloads a copy into dir even if this machine has the same backup.
func (p *proofRun) fetch(from candidate, dir string) (backup.Report, error) {
	if from.from == nil {
		r, err := backup.Verify(p.c.Context(), from.Path, p.want)
		return r, cmp.Or(err, r.Err())
	}
	if from.Err != nil {
		return backup.Report{}, fmt.Errorf("%w: %s at %s: its manifest: %w", exitcode.ErrDamaged, from.Path, from.place, from.Err)
	}
	o := snapshot.CopyOptions{To: []inventory.BackupCopy{*from.from}}
	s, end := connectForCopies(p.c.Context(), p.set.cluster, p.set.base, o)
	defer end()
	r, err := snapshot.FetchBackup(p.c.Context(), s, o, from.Name(), dir, p.want)
	if err != nil && exitcode.Of(err) != exitcode.Damaged {
		err = fmt.Errorf("%w could not be read: %w", exitcode.ErrCopies, err)
	}
	return r, err
}

// run returns what has ended the proof early.
func (p *proofRun) run() (err error) {
	all := p.candidates()
	if len(all) == 0 {
		return fmt.Errorf("%w in %s, or at another location", ErrNoBackup, p.set.directory)
	}
	newest := newestOwn(all, p.set.cluster)
	p.result.Proof.Place = newest.place
	p.boot.Tell(fmt.Sprintf("the newest backup is %s at %s, taken %s ago", filepath.Base(newest.Path), newest.place, format.Age(time.Since(newest.Manifest.Time))))
	dir, remove, err := boot.TempDir(newest.Manifest.Bytes())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	r, err := p.fetch(newest, dir)
	if r.Path != "" {
		p.result.Backups = append(p.result.Backups, r)
	}
	if err != nil {
		return err
	}
	if r.Manifest.Keys != nil && !r.Opened {
		return &exitcode.UsageError{Err: errors.New("--prove needs --identity or --passphrase-file, because no identity that it has found opens the backup's keys")}
	}
	if p.boot.Backup, err = p.addLog(backup.Read(r.Path), dir); err != nil {
		return err
	}
	booted, err := testRestore(p.c, p.boot)
	if err != nil {
		return err
	}
	p.result.Boot = &booted
	if err := booted.Complete(); err != nil {
		return fmt.Errorf("%w: %w", exitcode.ErrDamaged, err)
	}
	return nil
}

// prove runs the proof and prints it, also if it has failed.
func (p *proofRun) prove(output string, byNamespace bool) error {
	p.result = VerifyOutput{Backups: []backup.Report{}, Proof: &Proof{Problems: []string{}}}
	ended := p.run()
	if ended != nil {
		p.problems = append(p.problems, ended)
	}
	for _, problem := range p.problems {
		p.result.Proof.Problems = append(p.result.Proof.Problems, problem.Error())
	}
	failed := errors.Join(p.problems...)
	p.result.Proof.Passed = failed == nil
	out := p.c.OutOrStdout()
	if output == "json" {
		return errors.Join(failed, format.WriteJSON(out, p.result))
	}
	renderVerified(out, p.result.Backups)
	if r := p.result.Boot; r != nil {
		fmt.Fprintln(out)
		failed = errors.Join(failed, r.Write(out, byNamespace))
	}
	if failed == nil {
		fmt.Fprintf(out, "proved    all %d stored objects of the backup at %s can be read\n", p.result.Boot.Stored, p.result.Proof.Place)
	}
	return failed
}

// addLog proves that the log leads from one backup to the next, and returns the newest state that it leads to.
func (p *proofRun) addLog(from backup.Entry, dir string) (backup.Entry, error) {
	ctx, cluster := p.c.Context(), p.set.cluster
	if cluster == nil || !cluster.Spec.Backup.Log || p.offline {
		return from, nil
	}
	s := session.ConnectAsync(ctx, cluster, p.set.base, cli.Dial(ctx))
	defer s.Close()
	o := snapshot.LogOptions{Directory: dir, Expected: p.want, Tell: p.boot.Tell}
	all, err := snapshot.OpenLog(ctx, s, o)
	if err != nil {
		return from, err
	}
	defer all.Close()
	proven, err := all.Prove(ctx)
	if errors.Is(err, snapshot.ErrNoPair) {
		proven, err = "warning: "+err.Error(), nil
	}
	if err == nil {
		p.boot.Tell(proven)
		from, err = all.BackupAt(ctx, snapshot.Moment{Latest: true}, dir)
	}
	if err != nil {
		return from, fmt.Errorf("%w: %s: %s", exitcode.ErrDamaged, logName, err.Error()) // a gap must not exit as a conflict
	}
	return from, nil
}
