package backupcmd

import (
	"fmt"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

func newBackupFetch() *cobra.Command {
	var output, directory, identity, phrase string
	var copyTo CopyFlags
	c := &cobra.Command{
		Use:   "fetch INVENTORY NAME|URL",
		Short: "Download a copy of a backup and verify it",
		Long: `fetch downloads a copy by its URL (LOCATION/CLUSTER/NAME) or by its name. For a
name, it tries each location in spec.backup.copies and --copy-to in turn, and then the
masters. The copy appears in the backup directory only after it passes all checks of
"backup verify". If it is damaged, fetch tries the next location. A sealed copy is opened
with the cluster's identity, which fetch finds on this machine or on a master.

"restore --from URL" fetches the same way.`,
		Example: `  ha-install backup fetch inventory.yaml 2026-11-23T04-26-01Z
  ha-install backup fetch inventory.yaml sftp://backup@nas/srv/backups/prod/2026-11-23T04-26-01Z`,
		Args:              cli.UsageArgs(cobra.ExactArgs(2)),
		ValidArgsFunction: inventoryThenNothing,
	}
	cli.OutputFlag(c, &output, "text", "json")
	directoryFlag(c, &directory)
	copyTo.addTo(c)
	c.Flags().StringVar(&identity, "identity", "", "decrypt and check the keys with the age identities (AGE-SECRET-KEY-1...) in this file")
	c.Flags().StringVar(&phrase, "passphrase-file", "", "decrypt and check the keys with the passphrase in the first line of this file")
	c.RunE = func(c *cobra.Command, args []string) error {
		openers, err := namedOpeners(identity, phrase)
		if err != nil {
			return err
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		if identity == "" {
			openers = append(openers, foundOpener(c.Context(), cluster, base))
		}
		r, err := copyTo.Fetch(c, cluster, base, args[1], BackupDirectory(base, directory), backup.Expected{Openers: openers})
		if err != nil {
			return err
		}
		if output == "json" {
			return format.WriteJSON(c.OutOrStdout(), FetchOutput{Backup: r})
		}
		renderVerified(c.OutOrStdout(), []backup.Report{r})
		return nil
	}
	return c
}

// Fetch downloads a copy by its name or URL.
func (f *CopyFlags) Fetch(c *cobra.Command, cluster *inventory.Cluster, base, from, directory string, want backup.Expected) (backup.Report, error) {
	want.Cluster = cluster.Metadata.Name
	o, err := f.locations(cluster)
	if err != nil {
		return backup.Report{}, err
	}
	isURL := strings.Contains(from, "://")
	if isURL {
		if o.To, from, err = parseCopyURL(o.To, from, cluster.Metadata.Name); err != nil {
			return backup.Report{}, &exitcode.UsageError{Err: err}
		}
	}
	if !backup.IsName(from) {
		return backup.Report{}, &exitcode.UsageError{Err: fmt.Errorf("invalid backup name %s: expected a name such as 2026-11-23T04-26-01Z", from)}
	}
	if !isURL {
		s := connectToMasters(c.Context(), cluster, base)
		defer s.Close()
		return snapshot.FetchNamed(c.Context(), s, o, from, directory, want)
	}
	s, end := connectForCopies(c.Context(), cluster, base, o)
	defer end()
	return snapshot.FetchBackup(c.Context(), s, o, from, directory, want)
}

// parseCopyURL splits a copy's URL into location and backup name. A known location keeps
// its settings, unless the URL has a query.
func parseCopyURL(known []inventory.BackupCopy, from, cluster string) (to []inventory.BackupCopy, name string, err error) {
	bare, query, _ := strings.Cut(from, "?")
	name = path.Base(bare)
	at, ok := strings.CutSuffix(strings.TrimSuffix(bare, "/"), "/"+cluster+"/"+name)
	if !ok || !backup.IsName(name) {
		return nil, "", fmt.Errorf("invalid backup URL: expected LOCATION/%s/NAME, for example s3://bucket/prefix/%s/2026-11-23T04-26-01Z", cluster, cluster)
	}
	if query == "" {
		for _, k := range known {
			if strings.TrimSuffix(k.To, "/") == at {
				return []inventory.BackupCopy{k}, name, nil
			}
		}
	} else {
		at += "?" + query
	}
	c, err := inventory.ParseCopyTo(at)
	return []inventory.BackupCopy{c}, name, err
}
