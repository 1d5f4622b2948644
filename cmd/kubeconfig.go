package cmd

import (
	"fmt"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/provision/kubeconfig"
)

func newKubeconfig() *cobra.Command {
	var file string
	c := cli.InventoryArg(&cobra.Command{
		Use:   "kubeconfig INVENTORY",
		Short: "Write the administrator's kubeconfig, or merge it into an existing one",
		Long: `kubeconfig fetches the administrator's credentials from a master and merges them
into a kubeconfig file under the cluster's name, mode 0600. Other entries of the
file are kept. "--file -" prints it instead.

With loadBalancer.mode local, the context leads to loadBalancer.dnsName, or else
to one master. Each master gets a further context, named CLUSTER-MASTER. That of
a master that has left the inventory is deleted.`,
	})
	c.AddCommand(newKubeconfigUser())
	c.Flags().StringVarP(&file, "file", "f", "", `file to merge into; "-" for standard output (default: what kubectl would use)`)
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		s := cli.Connect(c, cluster, base)
		defer s.Close()
		s.SetReadOnly()
		config, err := kubeconfig.Admin(c.Context(), s)
		if err != nil {
			return err
		}
		if file == "-" {
			return writeKubeconfig(c, file, config, false)
		}
		if file == "" {
			file = clientcmd.NewDefaultPathOptions().GetDefaultFilename()
		}
		if err := mergeKubeconfig(file, config); err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "context %s is now the current one in %s\n", config.CurrentContext, file)
		if cluster.BalancesLocally() && cluster.Spec.LoadBalancer.DNSName == "" {
			_, _ = fmt.Fprintf(c.OutOrStdout(), "it leads to one master only; if that fails, use another: kubectl --context %s-MASTER\n", config.CurrentContext)
		}
		return nil
	}
	return c
}
