package verb

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/adopt"
)

const adoptHelp = `adopt takes over a running cluster that kubeadm made, in two steps.

--from reads the cluster through one master, and prints an inventory. It changes
nothing. With that inventory, status, certs check, versions, etcd members,
backup create, drill and upgrade --plan work at once.

adopt INVENTORY then proves that the inventory would lose none of the cluster's
settings, or lists every obstacle. It saves a verified backup on this machine,
and marks the hosts. It writes only below /var/lib/ha-install, and restarts nothing.

--undo takes that back, until another verb has changed the cluster.`

// adoptFlags are the flags of adopt.
type adoptFlags struct {
	task     approval.TaskFlags
	snapshot backupcmd.SnapshotFlags
	from     string
	ssh      inventory.SSH
	undo     bool
}

func newAdopt() *cobra.Command {
	var f adoptFlags
	c := cli.InventoryArg(&cobra.Command{
		Use:   "adopt INVENTORY",
		Short: "Take over a running cluster that kubeadm made",
		Long:  adoptHelp,
		Example: `  ha-install adopt --from admin@cp-1 > inventory.yaml
  ha-install adopt inventory.yaml
  ha-install adopt --undo inventory.yaml`,
		RunE: f.run,
	})
	oneInventory := c.Args
	c.Args = func(c *cobra.Command, args []string) error {
		switch {
		case f.from == "" && len(f.ssh.IdentityFiles)+len(f.ssh.KnownHosts) > 0:
			return &exitcode.UsageError{Err: errors.New("--ssh-key and --known-hosts go with --from; an inventory has spec.ssh")}
		case f.from == "":
			return oneInventory(c, args)
		case len(args) > 0:
			return &exitcode.UsageError{Err: fmt.Errorf("--from prints the inventory; to save it, write > %s", args[0])}
		}
		return nil
	}
	f.task.Add(c)
	f.snapshot.Add(c)
	c.Flags().StringVar(&f.from, "from", "", "print an inventory of the cluster that has this master: [USER@]HOST[:PORT]")
	c.Flags().StringArrayVar(&f.ssh.IdentityFiles, "ssh-key", nil, "with --from: a private key for the hosts, besides ssh's own")
	c.Flags().StringArrayVar(&f.ssh.KnownHosts, "known-hosts", nil, "with --from: a file with the hosts' keys, instead of ssh's own")
	c.Flags().BoolVar(&f.undo, "undo", false, "take the adoption back")
	c.MarkFlagsMutuallyExclusive("from", "undo")
	return c
}

func (f *adoptFlags) run(c *cobra.Command, args []string) error {
	switch {
	case f.from != "":
		return f.describe(c)
	case f.undo:
		return f.task.Do(c, args, adopt.Undo(), "nothing to undo")
	}
	cluster, base, err := cli.LoadToApply(c, args[0])
	if err != nil {
		return err
	}
	backup, err := f.snapshot.Options(cluster, base)
	if err != nil {
		return err
	}
	err = f.task.Run(c, args, approval.Task{Workflow: adopt.Workflow(backup), Cluster: cluster, Base: base, Unchanged: "every node is adopted already"})
	if err == nil && f.task.Output == "text" && !f.task.PlanOnly() {
		fmt.Fprintf(c.OutOrStdout(), "\nwhat the first apply would change:  ha-install plan %s\n", cli.Path(args[0]))
	}
	return err
}

// described is what adopt --from -o json prints.
type described struct {
	Inventory string   `json:"inventory"` // YAML
	Obstacles []string `json:"obstacles"` // to an adoption
	Notes     []string `json:"notes"`
}

func (f *adoptFlags) describe(c *cobra.Command) error {
	source, err := f.source()
	if err != nil {
		return &exitcode.UsageError{Err: err}
	}
	d, err := adopt.Describe(c.Context(), source)
	if err != nil {
		return err
	}
	out := described{Inventory: string(d.Inventory), Obstacles: []string{}, Notes: append([]string{}, d.Notes...)}
	_, _, invalid := cli.CheckInventory("inventory", d.Inventory)
	for _, obstacle := range append(d.Obstacles, invalid) {
		if obstacle != nil {
			out.Obstacles = append(out.Obstacles, redact.Text(obstacle.Error()))
		}
	}
	if f.task.Output == "json" {
		return format.WriteJSON(redact.Unwrap(c.OutOrStdout()), out)
	}
	for _, note := range out.Notes {
		fmt.Fprintln(c.ErrOrStderr(), "note:", note)
	}
	for _, obstacle := range out.Obstacles {
		fmt.Fprintln(c.ErrOrStderr(), "before you can adopt it:", format.Indent(obstacle))
	}
	fmt.Fprintln(c.ErrOrStderr(), "nothing was changed; next: ha-install status INVENTORY")
	_, err = redact.Unwrap(c.OutOrStdout()).Write(d.Inventory)
	return err
}

// source makes the paths absolute, because the inventory may be saved anywhere.
func (f *adoptFlags) source() (s adopt.Source, err error) {
	s = adopt.Source{SSH: f.ssh, Dial: session.SSH}
	if s.SSH.User, s.Address, s.SSH.Port, err = sshconn.ParseDestination(f.from); err != nil {
		return s, fmt.Errorf("--from: %w", err)
	}
	for _, paths := range [][]string{s.SSH.IdentityFiles, s.SSH.KnownHosts} {
		for i := 0; i < len(paths) && err == nil; i++ {
			if !strings.HasPrefix(paths[i], "~") {
				paths[i], err = filepath.Abs(paths[i])
			}
		}
	}
	return s, err
}
