package verb

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

func newValidate() *cobra.Command {
	var output string
	c := cli.InventoryArg(&cobra.Command{
		Use:   "validate INVENTORY",
		Short: "Check an inventory and its generated configuration, without contacting hosts",
		Long: `validate reports every error in an inventory, with its line number. It checks the
fields, the generated kubeadm configuration, and the referenced files (bundle, CA
files, manifests, SSH keys). A file missing on this machine is a warning here, and
an error for apply.`,
	})
	cli.OutputFlag(c, &output, "text", "json")
	c.RunE = func(c *cobra.Command, args []string) error {
		var cluster *inventory.Cluster
		var v cli.Validation
		data, err := cli.ReadInventory(c, args[0])
		if err == nil {
			cluster, err = usertext.Cancelable(c.Context(), func() (checked *inventory.Cluster, err error) {
				checked, v, err = cli.CheckInventory(args[0], data)
				return checked, err
			})
			if err := c.Context().Err(); err != nil { // the check may still write v
				return err
			}
		} else {
			v = cli.Validation{Issues: []inventory.Issue{}, Error: err.Error()}
		}
		if output == "json" {
			if encoding := format.WriteJSON(c.OutOrStdout(), v); encoding != nil {
				return encoding
			}
			if err != nil {
				return &exitcode.ReportedError{Err: err}
			}
			return nil
		}
		for _, issue := range v.Issues {
			if issue.Warning {
				fmt.Fprintln(c.ErrOrStderr(), issue)
			}
		}
		if err != nil {
			return err
		}
		balancers := fmt.Sprintf("%d balancers", len(cluster.Balancers()))
		switch cluster.Spec.LoadBalancer.Mode {
		case inventory.BalancerMasters:
			balancers += " on the masters"
		case inventory.BalancerLocal:
			balancers = "a balancer on each node"
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s is valid: cluster %s, Kubernetes %s, %d masters, %d workers, %s\n", args[0],
			cluster.Metadata.Name, cluster.Spec.Kubernetes.Version, len(cluster.ControlPlanes()), len(cluster.Workers()), balancers)
		if err == nil && len(v.Zones) > 0 {
			_, err = fmt.Fprintf(c.OutOrStdout(), "zones: %s\n", v.Zones.Summary())
		}
		return err
	}
	return c
}

func newSchema() *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the inventory's JSON Schema, for editor completion",
		Args:  cli.UsageArgs(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			schema, err := inventory.Schema()
			if err != nil {
				return err
			}
			_, err = c.OutOrStdout().Write(schema)
			return err
		},
	}
}
