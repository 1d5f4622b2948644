package verb

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory/duration"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/report/kubeconfig"
	"github.com/ha-install/ha-install/provision/run/session"
)

// A certificate cannot be revoked, so only a short lifetime limits the harm of theft.
const (
	defaultUserTTL = 12 * time.Hour
	maxUserTTL     = 7 * 24 * time.Hour
)

const kubeconfigUserHelp = `user issues a client certificate for a user and the given groups, and writes it as
a kubeconfig, mode 0600. It grants no permissions; role bindings do that. A
certificate cannot be revoked, so keep --ttl short.

The request goes through the certificates API with a master's admin credentials.
The CA key therefore stays on the masters, and the audit log records the request.
The request is deleted once signed. The private key is generated on this machine
and stored only in the file. The file is written after the endpoint has accepted
the certificate. An existing file is overwritten only if you confirm.
"ha-install history --certificates" lists what was issued, and by whom.

Names that start with "system:" or "kubeadm:" are reserved and refused. For the
administrator's kubeconfig, use "ha-install kubeconfig".`

func newKubeconfigUser() *cobra.Command {
	var file string
	var groups []string
	var overwrite bool
	ttl := dayDuration(defaultUserTTL)
	c := &cobra.Command{
		Use:   "user NAME INVENTORY",
		Short: "Write a kubeconfig with a short-lived certificate for a user",
		Long:  kubeconfigUserHelp,
		Example: `  ha-install kubeconfig user jane --group developers --ttl 8h inventory.yaml
  ha-install kubeconfig user ci --file - inventory.yaml`,
		Args:              cli.UsageArgs(cobra.ExactArgs(2)),
		ValidArgsFunction: nameThenInventory,
	}
	c.Flags().StringArrayVar(&groups, "group", nil, "a group of the user; repeatable")
	c.Flags().Var(&ttl, "ttl", "certificate lifetime, 10m to 7d")
	c.Flags().StringVarP(&file, "file", "f", "", `file to write; "-" for standard output (default CLUSTER-NAME.kubeconfig)`)
	c.Flags().BoolVar(&overwrite, "overwrite", false, "overwrite an existing file without asking")
	c.RunE = func(c *cobra.Command, args []string) error {
		user := args[0]
		if err := checkUser(user, groups, time.Duration(ttl)); err != nil {
			return &exitcode.UsageError{Err: err}
		}
		cluster, base, err := cli.Load(c, args[1])
		if err != nil {
			return err
		}
		if file == "" {
			file = cluster.Metadata.Name + "-" + strings.ReplaceAll(user, "/", "_") + ".kubeconfig"
		}
		if file != "-" && !overwrite {
			if overwrite, err = mayOverwrite(c, file); err != nil {
				return err
			}
		}
		s := session.ConnectAsync(c.Context(), cluster, base, cli.Dial(c.Context()))
		defer s.Close()
		s.Operation = cli.Operation(c, cluster, args)
		issued, err := kubeconfig.ForUser(c.Context(), s, user, groups, time.Duration(ttl))
		if err != nil {
			return err
		}
		if err := writeKubeconfig(c, file, issued.Config, overwrite); err != nil || file == "-" {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "%s: user %s until %s\n", file, user, issued.NotAfter.Local().Format(time.DateTime))
		return nil
	}
	return c
}

func nameThenInventory(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return []string{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt
}

// mayOverwrite asks whether to overwrite an existing file, and refuses without a
// terminal. It returns false and no error if the file does not exist.
func mayOverwrite(c *cobra.Command, file string) (bool, error) {
	_, err := os.Lstat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	case !cli.OnTerminal(c):
		return false, &exitcode.UsageError{Err: fmt.Errorf("%s already exists; name another file with --file, or pass --overwrite", file)}
	}
	fmt.Fprintf(c.ErrOrStderr(), "%s already exists. Type yes to overwrite it: ", file)
	answer, err := cli.ReadLine(c.Context(), c.InOrStdin())
	if err == nil && answer != "yes" {
		err = exitcode.ErrDeclined
	}
	return err == nil, err
}

// checkUser refuses the names that belong to the cluster's own components.
func checkUser(user string, groups []string, ttl time.Duration) error {
	for _, name := range append([]string{user}, groups...) {
		if name == "" {
			return fmt.Errorf("a user and a group need a name")
		}
		if strings.HasPrefix(name, "system:") || strings.HasPrefix(name, "kubeadm:") {
			return fmt.Errorf("%s is reserved for the cluster; for the administrator's kubeconfig, run `ha-install kubeconfig INVENTORY`", name)
		}
	}
	if ttl < kube.MinUserTTL || ttl > maxUserTTL {
		return fmt.Errorf("--ttl %s: want %s to %s", duration.Format(ttl), kube.MinUserTTL, duration.Format(maxUserTTL))
	}
	return nil
}
