package verb

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/report/history"
	"github.com/ha-install/ha-install/provision/run/session"
)

const appliedHelp = `inventory prints the inventory that was last applied to the cluster, with who applied it
and when. The masters keep it, so it works without the API or quorum. It changes nothing.

Give it any inventory of the cluster, however old, or with --from the address of one
master. The result has all defaults written out, and no comments.

The masters do not keep values that may be secret, such as those of charts. The result
has WITHHELD in their place, and lists them under the key withheld. It is not valid
until you have filled them in and deleted that key. Files that the inventory names,
such as manifests, are not kept either.`

func newApplied() *cobra.Command {
	var output, from string
	var ssh inventory.SSH
	c := cli.InventoryArg(&cobra.Command{
		Use:   "inventory INVENTORY",
		Short: "Print the inventory that was last applied to the cluster",
		Long:  appliedHelp,
		Example: `  ha-install inventory old.yaml > current.yaml
  ha-install inventory --from admin@cp-1 > inventory.yaml`,
	})
	oneInventory := c.Args
	c.Args = func(c *cobra.Command, args []string) error {
		switch {
		case from == "" && len(ssh.IdentityFiles)+len(ssh.KnownHosts) > 0:
			return &exitcode.UsageError{Err: errors.New("--ssh-key and --known-hosts require --from")}
		case from == "":
			return oneInventory(c, args)
		case len(args) > 0:
			return &exitcode.UsageError{Err: fmt.Errorf("--from prints the inventory; to save it, write > %s", args[0])}
		}
		return nil
	}
	cli.OutputFlag(c, &output, "text", "json")
	c.Flags().StringVar(&from, "from", "", "ask this master, without an inventory: [USER@]HOST[:PORT]")
	c.Flags().StringArrayVar(&ssh.IdentityFiles, "ssh-key", nil, "with --from: a private key for the master, besides ssh's own")
	c.Flags().StringArrayVar(&ssh.KnownHosts, "known-hosts", nil, "with --from: a file with the master's key, instead of ssh's own")
	c.RunE = func(c *cobra.Command, args []string) error {
		s, err := connectToMasters(c, args, from, ssh)
		if err != nil {
			return err
		}
		defer s.Close()
		last, err := history.LastApplied(c.Context(), s)
		if err != nil {
			return err
		}
		out := redact.Unwrap(c.OutOrStdout()) // the stored inventory has no secrets, and must stay usable
		if output == "json" {
			return format.WriteJSON(out, last)
		}
		if len(last.Withheld) > 0 {
			fmt.Fprintf(c.ErrOrStderr(), "note: fill in these values, then delete the key withheld: %s\n", strings.Join(last.Withheld, ", "))
		}
		_, err = fmt.Fprintf(out, "# Applied at %s by %q with %q.\n%s", last.At.UTC().Format(time.DateTime+"Z"), last.By, last.Command, last.Inventory)
		return err
	}
	return c
}

// connectToMasters connects to the hosts of the inventory, or to the one master that from names.
func connectToMasters(c *cobra.Command, args []string, from string, ssh inventory.SSH) (_ *session.Session, err error) {
	if from == "" {
		return cli.ConnectReadOnly(c, args[0])
	}
	master := inventory.Host{Role: inventory.RoleControlPlane}
	if ssh.User, master.Address, ssh.Port, err = sshconn.ParseDestination(from); err != nil {
		return nil, &exitcode.UsageError{Err: fmt.Errorf("--from: %w", err)}
	}
	master.Name = master.Address
	return cli.Connect(c, &inventory.Cluster{Spec: inventory.Spec{SSH: ssh, Hosts: []inventory.Host{master}}}, "."), nil
}
