package backupcmd

import (
	"context"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
)

// Openers returns what opens keys, sealed copies and the log: the files of --identity and --passphrase-file, this
// machine's identities, and the masters'. It asks the masters only once something stays sealed, and never if
// cluster is nil. The list is never empty, so only opening shows whether it fits; see backup.StaysSealed.
func Openers(c *cobra.Command, cluster *inventory.Cluster, base, identityFile, passphraseFile string) ([]age.Identity, error) {
	named, err := namedOpeners(identityFile, passphraseFile)
	return append(named, foundOpener(c.Context(), cluster, base)), err
}

func namedOpeners(identityFile, passphraseFile string) ([]age.Identity, error) {
	named, err := backup.LoadIdentities(identityFile, passphraseFile)
	if err != nil {
		return nil, &exitcode.UsageError{Err: err}
	}
	return named, nil
}

// foundOpener tries the identities that no flag names. A verb that checks a backup leaves it out under --identity,
// because the user then wants to know whether that file opens the backup.
func foundOpener(ctx context.Context, cluster *inventory.Cluster, base string) age.Identity {
	if cluster == nil {
		return backup.KeychainOf(ctx).Opener(nil)
	}
	return backup.KeychainOf(ctx).Opener(func() backup.Identity {
		s := connectToMasters(ctx, cluster, base)
		defer s.Close()
		held, _ := s.ReadIdentity(ctx) // the masters that answer stand in
		return held.Identity
	})
}
