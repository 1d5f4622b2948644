package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"filippo.io/age"
	"github.com/spf13/cobra"
	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/boot"
	"github.com/ha-install/ha-install/provision/backup/stored"
	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// ObjectsHelp explains the selection.
const ObjectsHelp = `The backup is verified, and started in a temporary etcd and API server on this
machine, which must run Linux. The key for Secrets comes from the backup, given
--identity or --passphrase-file, or else from a master.

--namespace selects all that lies in a namespace. KIND or KIND/NAME selects less,
with kinds as kubectl takes them. The namespaces, retained volumes and custom
resource definitions that the objects need come along.

Unless named, these stay out: events, leases, what controllers make again (such as a
Deployment's pods), and finished Jobs, which would run again. Manifests have no UIDs,
owner references, finalizers, status or cluster IPs. Backups hold no volume contents.

` + beforeDeletionHelp + "\n\n" + MomentHelp

// ObjectFlags select objects in a backup.
type ObjectFlags struct {
	from, directory, identity, phrase, bundle string
	namespaces                                []string
	deletions                                 []int64
	copies                                    CopyFlags
	at                                        MomentFlag
	beforeDeletion, listsDeleted              bool
}

// Add adds the flags to c. directory names the flag for the backups' directory.
func (f *ObjectFlags) Add(c *cobra.Command, directory string) {
	flags := c.Flags()
	flags.StringVar(&f.from, "from", "", "the backup's directory or name, or the URL of a copy")
	flags.BoolVar(&f.beforeDeletion, "before-deletion", false, "take the selection as it was just before it was deleted; this needs no backup")
	flags.Int64SliceVar(&f.deletions, "deletion", nil, "with --before-deletion: choose the deletion of this `revision`, not the last one; repeatable")
	flags.Lookup("deletion").DefValue = "" // the help would show "[]"
	flags.StringVar(&f.directory, directory, "", `directory of the backups (default "backups" beside the inventory)`)
	flags.StringSliceVarP(&f.namespaces, "namespace", "n", nil, "select in this namespace; repeatable")
	flags.StringVar(&f.identity, "identity", "", "age identity file that decrypts the backup's keys")
	flags.StringVar(&f.phrase, "passphrase-file", "", "file whose first line decrypts the backup's keys")
	flags.StringVar(&f.bundle, "bundle", "", "the bundle that provides etcd and kube-apiserver (default: the inventory's)")
	f.at.Add(c)
	_ = c.MarkFlagDirname("from") // cannot fail: the flags exist
	_ = c.MarkFlagDirname(directory)
}

// Check validates the flags. selects demands a selection.
func (f *ObjectFlags) Check(names []string, selects bool) error {
	switch {
	case f.listsDeleted && len(names) > 0:
		return &exitcode.UsageError{Err: errors.New("--deleted takes no KIND or NAME; --namespace narrows its list")}
	case len(f.deletions) > 0 && (!f.beforeDeletion || slices.Min(f.deletions) < 1):
		return &exitcode.UsageError{Err: errors.New("--deletion needs --before-deletion, and the revision at which a deletion began")}
	case f.at.Given() && (f.beforeDeletion || f.listsDeleted):
		return &exitcode.UsageError{Err: errors.New("--at names a moment, and --before-deletion and --deleted look for one; give only one of them")}
	case f.from == "" && !f.beforeDeletion && !f.listsDeleted && !f.at.Given():
		return &exitcode.UsageError{Err: errors.New("--from is missing: name a backup, or give --before-deletion; ha-install backup list INVENTORY lists them")}
	case (selects || f.beforeDeletion) && len(names)+len(f.namespaces) == 0:
		return &exitcode.UsageError{Err: errors.New("nothing is selected: give --namespace, or KIND/NAME")}
	}
	return nil
}

// inBackup boots the backup and selects from it. cluster may be nil.
func (f *ObjectFlags) inBackup(c *cobra.Command, cluster *inventory.Cluster, base string, names []string) (s Selected, err error) {
	openers, err := Openers(c, cluster, base, f.identity, f.phrase)
	if err != nil {
		return s, err
	}
	defer f.at.Close()
	e, err := f.verified(c, cluster, base, backup.Expected{Openers: openers})
	if err != nil {
		return s, err
	}
	s.Origin = e.Name()
	s.Set, err = f.read(c, cluster, base, e, openers, objects.Selection{Namespaces: f.namespaces, Names: names})
	if origin := e.Manifest.Origin(); origin != "" {
		s.Set.Notes = append(s.Set.Notes, "the objects are those of "+origin)
	}
	if f.at.Given() { // later, "latest" and "10m ago" are other moments
		s.Again = fmt.Sprintf("the same command with --at r%d", e.Manifest.Snapshot.Revision)
	}
	return s, err
}

// read selects from a verified backup.
func (f *ObjectFlags) read(
	c *cobra.Command, cluster *inventory.Cluster, base string, e backup.Entry, openers []age.Identity, selection objects.Selection,
) (set objects.Set, err error) {
	o := bootOptions(c, cluster)
	o.Backup, o.Openers = e, openers
	if stored.Narrows(selection) {
		if o.Values, err = extract(c.Context(), e, selection); err != nil {
			return set, err
		}
	}
	return f.boot(c, cluster, base, o, selection)
}

// extract reads the part of a backup that a selection needs.
func extract(ctx context.Context, e backup.Entry, selection objects.Selection) (map[string][]byte, error) {
	file := filepath.Join(e.Path, backup.SnapshotFile)
	prefix, err := backup.StoragePrefix(file, backup.DefaultPrefix)
	if err != nil {
		return nil, err
	}
	return stored.Extract(ctx, stored.InSnapshot(file), prefix, selection)
}

// boot selects through an API server on this machine.
func (f *ObjectFlags) boot(c *cobra.Command, cluster *inventory.Cluster, base string, o boot.Options, selection objects.Selection) (set objects.Set, err error) {
	if o.Bundle, err = bundleToBoot(c, "reading a backup", f.bundle, cluster, base); err != nil {
		return set, err
	}
	if _, closed := backup.OpenKeys(filepath.Join(o.Backup.Path, backup.KeysFile), o.Openers); closed != nil && cluster != nil {
		s := session.ConnectAsync(c.Context(), cluster, base, cli.Dial(c.Context()))
		o.Encryption = snapshot.Encryption(c.Context(), s)
		_ = s.Close() // it was only read
	}
	err = boot.Serve(c.Context(), o, func(ctx context.Context, config *rest.Config) error {
		source, err := objects.Open(ctx, config)
		if err == nil {
			set, err = objects.Select(ctx, source, selection)
		}
		return err
	})
	return set, err
}

func (f *ObjectFlags) verified(c *cobra.Command, cluster *inventory.Cluster, base string, want backup.Expected) (backup.Entry, error) {
	from, directory := f.from, BackupDirectory(base, f.directory)
	if f.at.Given() {
		return f.at.Backup(c, MomentSource{Cluster: cluster, Base: base, Directory: directory, From: from, Expected: want})
	}
	if cluster != nil {
		want.Cluster = cluster.Metadata.Name
		from = Resolve(directory, want.Cluster, from)
	}
	if cluster != nil && strings.Contains(from, "://") {
		r, err := f.copies.Fetch(c, cluster, base, from, directory, want)
		return backup.Read(r.Path), err
	}
	if cluster != nil && !isDir(from) && backup.IsName(from) { // backup list also shows those that lie elsewhere
		r, err := f.copies.Fetch(c, cluster, base, from, directory, want)
		if err != nil {
			err = fmt.Errorf("%w at %s on this machine: %w\nrun: ha-install backup list INVENTORY", ErrNoBackup, from, err)
		}
		return backup.Read(r.Path), err
	}
	if !isDir(from) {
		return backup.Entry{}, fmt.Errorf("%w at %s; ha-install backup list INVENTORY lists the backups", ErrNoBackup, from)
	}
	r, err := backup.Verify(c.Context(), from, want)
	if err == nil {
		err = r.Err()
	}
	return backup.Read(from), err
}

func newBackupObjects() *cobra.Command {
	var f ObjectFlags
	var output, file string
	c := &cobra.Command{
		Use:   "objects [INVENTORY] [--from BACKUP] [--before-deletion] [--deleted] [KIND[/NAME]...]",
		Short: "List a backup's objects or what was deleted, or write manifests",
		Long: "objects lists what a backup holds. With -o yaml, -o json or --file it writes\nmanifests that kubectl can apply, Secrets included. " +
			"It changes no host.\nWithout an inventory it needs --bundle.\n\n" + deletedHelp + "\n\n" + ObjectsHelp,
		Example: `  ha-install backup objects --from 2026-11-23T04-26-01Z inventory.yaml
  ha-install backup objects --from 2026-11-23T04-26-01Z -n shop --file shop.yaml inventory.yaml
  ha-install backup objects --from 2026-11-23T04-26-01Z -n shop -o yaml inventory.yaml deploy/web
  ha-install backup objects --deleted inventory.yaml`,
	}
	f.Add(c, "directory")
	cli.OutputFlag(c, &output, "text", "yaml", "json")
	c.Flags().StringVar(&file, "file", "", "write the manifests to this new file, which only you can read")
	c.Flags().BoolVar(&f.listsDeleted, "deleted", false, "list what was deleted, and when")
	c.MarkFlagsMutuallyExclusive("deleted", "before-deletion")
	c.MarkFlagsMutuallyExclusive("deleted", "file")
	c.RunE = func(c *cobra.Command, args []string) error { return f.export(c, args, output, file) }
	return c
}

// export is the run of `backup objects`.
func (f *ObjectFlags) export(c *cobra.Command, args []string, output, file string) (err error) {
	var inventoryFile string
	if len(args) > 0 && isInventory(args[0]) {
		inventoryFile, args = args[0], args[1:]
	}
	if err := f.Check(args, false); err != nil {
		return err
	}
	if _, err := os.Lstat(file); err == nil {
		return &exitcode.UsageError{Err: fmt.Errorf("--file: %s exists; name a new file", file)}
	}
	if f.listsDeleted && output == "yaml" {
		return &exitcode.UsageError{Err: errors.New("--deleted prints text or json; --before-deletion writes manifests")}
	}
	var cluster *inventory.Cluster
	var base string
	if inventoryFile != "" {
		if cluster, base, err = cli.Load(c, inventoryFile); err != nil {
			return err
		}
	}
	if f.listsDeleted {
		search, err := f.newSearch(c, cluster, base, nil)
		if err != nil {
			return err
		}
		defer search.close()
		return search.listDeleted(c.Context(), c.OutOrStdout(), output)
	}
	selected, err := f.Select(c, cluster, base, args)
	if err != nil {
		return err
	}
	if selected.Moment != "" {
		fmt.Fprintln(c.ErrOrStderr(), selected.Moment)
	}
	for _, note := range selected.Set.Notes {
		fmt.Fprintln(c.ErrOrStderr(), note)
	}
	for _, o := range selected.Set.Objects {
		if o.IsToken() {
			fmt.Fprintln(c.ErrOrStderr(), o, objects.NewToken)
		}
	}
	return writeObjects(redact.Unwrap(c.OutOrStdout()), selected.Set, output, file)
}

// isInventory tells a file from a KIND/NAME.
func isInventory(arg string) bool {
	info, err := os.Stat(arg)
	return arg == "-" || err == nil && !info.IsDir() || !strings.Contains(arg, "/") && (strings.HasSuffix(arg, ".yaml") || strings.HasSuffix(arg, ".yml"))
}

func writeObjects(out io.Writer, set objects.Set, output, file string) error {
	manifests, err := set.YAML()
	if err == nil && file != "" {
		err = cli.WriteNewFile(file, manifests)
	}
	switch {
	case err != nil:
		return err
	case output == "yaml":
		_, err = out.Write(manifests)
		return err
	case output == "json":
		return format.WriteJSON(out, set.List())
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAMESPACE\tKIND\tNAME")
	for _, o := range set.Objects {
		fmt.Fprintf(table, "%s\t%s\t%s\n", cmp.Or(o.GetNamespace(), "-"), o.GetKind(), o.GetName())
	}
	return table.Flush()
}
