package backupcmd

import (
	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/session"
)

// Openers returns what opens keys, sealed copies and the log: the files of --identity and --passphrase-file, this
// machine's identities, and the masters'. It asks the masters only once something stays sealed, and never if
// cluster is nil. The list is never empty, so only opening shows whether it fits; see backup.StaysSealed.
func Openers(c *cobra.Command, cluster *inventory.Cluster, base, identityFile, passphraseFile string) ([]age.Identity, error) {
	named, err := backup.LoadIdentities(identityFile, passphraseFile)
	if err != nil {
		return nil, &exitcode.UsageError{Err: err}
	}
	ctx := c.Context()
	if cluster == nil {
		return append(named, backup.KeychainOf(ctx).Opener(nil)), nil
	}
	return append(named, backup.KeychainOf(ctx).Opener(func() backup.Identity {
		masters := *cluster
		masters.Spec.Hosts = cluster.ControlPlanes()
		s := session.ConnectAsync(ctx, &masters, base, cli.Dial(ctx))
		defer s.Close()
		held, _ := s.ReadIdentity(ctx) // the masters that answer stand in
		return held.Identity
	})), nil
}

// openersToCheck is Openers for a verb that checks a backup. With --identity it tries no other identity,
// because the user wants to know whether that file opens the backup.
func openersToCheck(c *cobra.Command, cluster *inventory.Cluster, base, identityFile, passphraseFile string) ([]age.Identity, error) {
	all, err := Openers(c, cluster, base, identityFile, passphraseFile)
	if err != nil || identityFile == "" {
		return all, err
	}
	return all[:len(all)-1], nil
}
