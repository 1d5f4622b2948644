package verb

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/report/kubeconfig"
	"github.com/ha-install/ha-install/provision/report/status"
)

func newKubeconfig() *cobra.Command {
	var file string
	c := cli.InventoryArg(&cobra.Command{
		Use:   "kubeconfig INVENTORY",
		Short: "Write the administrator's kubeconfig, or merge it into an existing one",
		Long: `kubeconfig fetches the administrator's credentials from a master and merges them
into a kubeconfig file under the cluster's name, mode 0600. Other entries of the
file are kept: if another cluster has that name there, this one gets CLUSTER-2.
"--file -" prints it instead. The command says when the certificate
expires, and status warns 30 days before that.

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
			tellExpiry(c.ErrOrStderr(), config)
			return writeKubeconfig(c, file, config, false)
		}
		if file == "" {
			file = clientcmd.NewDefaultPathOptions().GetDefaultFilename()
		}
		name := config.CurrentContext
		if err := mergeKubeconfig(file, config); err != nil {
			return err
		}
		if config.CurrentContext != name {
			_, _ = fmt.Fprintf(c.OutOrStdout(), "kept the entries named %s, which belong to another cluster\n", name)
		}
		fmt.Fprintf(c.OutOrStdout(), "context %s is now the current one in %s\n", config.CurrentContext, file)
		tellExpiry(c.OutOrStdout(), config)
		if cluster.BalancesLocally() && cluster.Spec.LoadBalancer.DNSName == "" {
			_, _ = fmt.Fprintf(c.OutOrStdout(), "it leads to one master only; if that fails, use another: kubectl --context %s-MASTER\n", config.CurrentContext)
		}
		return nil
	}
	return c
}

func tellExpiry(w io.Writer, config *clientcmdapi.Config) {
	if login, has := kubeconfig.LoginOf(config, config.CurrentContext); has {
		_, _ = fmt.Fprintf(w, "its certificate expires at %s\n", login.NotAfter.UTC().Format(time.DateTime))
	}
}

// warnOfExpiringLogins reads what kubectl would. kubectl itself reports a file that does not parse.
func warnOfExpiringLogins(st status.Status, c *inventory.Cluster) status.Status {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.MigrationRules = nil // they would write
	config, _ := rules.Load()
	if config == nil {
		return st
	}
	for _, login := range kubeconfig.Expiring(config, c, st.At) {
		st.Warnings = slices.Insert(slices.Clone(st.Warnings), 0, login.Warning(st.At)) // first, so that a brief status shows it
	}
	return st
}
