package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/view/metrics"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
)

// MomentHelp explains --at.
const MomentHelp = `--at takes a moment from the log of changes (spec.backup.log): "14:05",
"yesterday 2:05pm", "2026-11-23 14:05 UTC", "1.5h ago", a revision, or latest. A time
without a zone is in this machine's zone. Write r1405 for a revision that looks like a
time of day. The log is read from the masters and from the copies' destinations, and
applied to the backup before that moment, or to --from.
A gap in the log is never passed.`

// MomentFlag is --at.
type MomentFlag struct {
	moment    snapshot.Moment
	temporary string // the directory of a backup that Close removes
}

// Add adds the flag to c.
func (f *MomentFlag) Add(c *cobra.Command) {
	c.Flags().Var(f, "at", `go back to this moment of the log of changes: a time such as "14:05" or "10m ago", a revision, or latest`)
	_ = c.RegisterFlagCompletionFunc("at", cobra.FixedCompletions([]string{"latest"}, cobra.ShellCompDirectiveNoFileComp)) // cannot fail: the flag exists
}

// Set implements pflag.Value.
func (f *MomentFlag) Set(text string) (err error) {
	f.moment, err = snapshot.ParseMoment(text, time.Now())
	return err
}

// String implements pflag.Value.
func (f *MomentFlag) String() string { return f.moment.Text }

// Type implements pflag.Value.
func (f *MomentFlag) Type() string { return "moment" }

// Given reports whether the flag is set.
func (f *MomentFlag) Given() bool { return f.moment.Text != "" }

// MomentSource says where the backup for a moment comes from.
type MomentSource struct {
	Cluster   *inventory.Cluster // nil without an inventory
	Base      string             // the inventory's directory
	Directory string             // of the local backups
	From      string             // --from as it was given; may be empty
	Expected  backup.Expected
	// Keep puts the result among the local backups, where an interrupted restore finds it again. Otherwise Close removes it.
	Keep bool
}

// Backup returns a backup that holds the moment's state.
func (f *MomentFlag) Backup(c *cobra.Command, from MomentSource) (backup.Entry, error) {
	o := snapshot.LogOptions{Directory: from.Directory, Expected: from.Expected, Tell: func(text string) { fmt.Fprintln(c.ErrOrStderr(), text) }}
	s, end, err := from.open(c, &o)
	if err != nil {
		return backup.Entry{}, err
	}
	defer end()
	into := from.Directory
	if !from.Keep {
		if f.temporary, err = os.MkdirTemp("", "ha-install-moment-"); err != nil {
			return backup.Entry{}, err
		}
		into = f.temporary
	} else if e, ok := f.interrupted(c.Context(), s); ok {
		o.Tell(fmt.Sprintf("an interrupted restore took %q as revision %d, and goes on with it", f.moment.Text, e.Manifest.Snapshot.Revision))
		return e, nil
	}
	log, err := snapshot.OpenLog(c.Context(), s, o)
	if err != nil {
		return backup.Entry{}, err
	}
	defer log.Close()
	e, err := log.BackupAt(c.Context(), f.moment, into)
	if errors.Is(err, snapshot.ErrNoLog) {
		err = fmt.Errorf("%w for --at %s: %w", ErrNoBackup, f.moment.Text, err)
	}
	return e, err
}

// open connects to the hosts, and puts --from into o. Without an inventory, the log must lie beside that backup.
func (from MomentSource) open(c *cobra.Command, o *snapshot.LogOptions) (_ *session.Session, end func(), err error) {
	if from.Cluster == nil {
		if !isDir(from.From) {
			return nil, nil, &exitcode.UsageError{Err: errors.New("--at needs an inventory, or the directory of a backup in --from")}
		}
		o.From, o.Directory = from.From, filepath.Join(from.From, "..", "..")
		alone := &inventory.Cluster{}
		alone.Metadata.Name = backup.Read(from.From).Manifest.Cluster
		return &session.Session{Cluster: alone}, func() {}, nil
	}
	if err := from.fetch(c, o); err != nil {
		return nil, nil, err
	}
	s := session.ConnectAsync(c.Context(), from.Cluster, from.Base, cli.Dial(c.Context()))
	return s, func() { s.Close() }, nil
}

// fetch resolves --from. The location of a copy has the log, too.
func (from MomentSource) fetch(c *cobra.Command, o *snapshot.LogOptions) error {
	name, known := from.Cluster.Metadata.Name, from.Cluster.Spec.Backup.Copies
	if !strings.Contains(from.From, "://") {
		if from.From != "" {
			o.From = Resolve(from.Directory, name, from.From)
		}
		return nil
	}
	r, err := new(CopyFlags).Fetch(c, from.Cluster, from.Base, from.From, from.Directory, from.Expected)
	if err != nil {
		return err
	}
	o.From = r.Path
	o.Also, _, err = parseCopyURL(known, from.From, name)
	o.Also = slices.DeleteFunc(o.Also, func(to inventory.BackupCopy) bool {
		return slices.ContainsFunc(known, func(k inventory.BackupCopy) bool { return k.To == to.To && k.Endpoint == to.Endpoint })
	})
	return err
}

// interrupted returns the backup of an unfinished restore with the same --at. By now, "latest" or "10m ago" would mean another moment.
func (f *MomentFlag) interrupted(ctx context.Context, s *session.Session) (backup.Entry, bool) {
	masters, _ := s.ReadRestoreNotes(ctx) // the restore reports the masters that fail
	for _, m := range masters {
		if n := m.Note; n != nil && !n.Done && n.Manifest.Derived != nil && n.Manifest.Derived.Asked == f.moment.Text {
			if e := backup.Read(n.From); e.Err == nil {
				return e, true
			}
		}
	}
	return backup.Entry{}, false
}

// Close removes a backup that was not to be kept.
func (f *MomentFlag) Close() {
	if f.temporary != "" {
		_ = os.RemoveAll(f.temporary) // only its owner can read what stays
	}
}

// newBackupRecord is what the resident unit on a master runs.
func newBackupRecord() *cobra.Command {
	c, config := onMaster("record", "record etcd's changes, send them to the copies' destinations, and watch the cluster")
	c.RunE = func(c *cobra.Command, _ []string) error {
		return timers.Resident{
			BackupConfig: *config, AlertsConfig: templates.AlertsConfigPath, Version: c.Root().Version, Metrics: metrics.Write,
			Tell: func(text string) { fmt.Fprintln(c.OutOrStdout(), text) },
		}.Run(c.Context())
	}
	return c
}
