package verb

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/history"
	"github.com/ha-install/ha-install/provision/report/kubeconfig"
	"github.com/ha-install/ha-install/provision/run/session"
)

func newHistory() *cobra.Command {
	var output string
	var certificates bool
	c := cli.InventoryArg(&cobra.Command{
		Use:   "history INVENTORY",
		Short: "List past operations: when, who, what, and how each ended",
		Long: `history lists past operations, newest first, from the journals of the reachable
masters. Each master keeps the last 50 operations in ` + host.JournalDir + `.

An operation that "broke off" never recorded a result: its process, machine or
connections died. The next apply resumes from the current state.

--certificates lists the certificates that "kubeconfig user" has issued instead. The
cluster keeps the last 2,000 or so in a ConfigMap, so this needs the API.`,
		Example: `  ha-install history inventory.yaml
  ha-install history show inventory.yaml          # the newest one
  ha-install history show inventory.yaml 20261122t171500z-3f9a2c`,
	})
	cli.OutputFlag(c, &output, "text", "json")
	c.Flags().BoolVar(&certificates, "certificates", false, "list the certificates that were issued to users")
	c.RunE = func(c *cobra.Command, args []string) error {
		s, err := cli.ConnectReadOnly(c, args[0])
		if err != nil {
			return err
		}
		defer s.Close()
		if certificates {
			return listCertificates(c, s, output)
		}
		all, err := history.List(c.Context(), s)
		if err != nil {
			return err
		}
		if output == "json" {
			return format.WriteJSON(c.OutOrStdout(), historyOutput{Operations: append([]history.Operation{}, all...)})
		}
		return progress.RenderHistory(c.OutOrStdout(), all)
	}
	c.AddCommand(newHistoryShow())
	return c
}

func listCertificates(c *cobra.Command, s *session.Session, output string) error {
	all, err := kubeconfig.Certificates(c.Context(), s)
	if err != nil {
		return err
	}
	if output == "json" {
		return format.WriteJSON(c.OutOrStdout(), certificatesOutput{all})
	}
	return progress.RenderCertificates(c.OutOrStdout(), all, time.Now())
}

// certificatesOutput is the output of `history --certificates -o json`.
type certificatesOutput struct {
	Certificates []kubeconfig.Certificate `json:"certificates"`
}

func newHistoryShow() *cobra.Command {
	var output string
	var verbose bool
	c := cli.InventoryArg(&cobra.Command{
		Use:   "show INVENTORY [ID]",
		Short: "Show one operation step by step; without an ID the newest",
	})
	complete := c.ValidArgsFunction
	c.ValidArgsFunction = func(c *cobra.Command, args []string, to string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(c, args, to)
	}
	c.Args = cli.UsageArgs(cobra.RangeArgs(1, 2))
	cli.OutputFlag(c, &output, "text", "json")
	c.Flags().BoolVarP(&verbose, "verbose", "v", false, "show the output of long commands too (kubeadm)")
	c.RunE = func(c *cobra.Command, args []string) error {
		s, err := cli.ConnectReadOnly(c, args[0])
		if err != nil {
			return err
		}
		defer s.Close()
		id, err := whichOperation(c.Context(), s, args[1:])
		if err != nil {
			return err
		}
		p, err := history.Show(c.Context(), s, id)
		if err != nil {
			return err
		}
		if output == "json" {
			return format.WriteJSON(c.OutOrStdout(), p)
		}
		progress.RenderOperation(c.OutOrStdout(), p, verbose)
		return nil
	}
	return c
}

// whichOperation returns the given operation ID, or else the newest.
func whichOperation(ctx context.Context, s *session.Session, named []string) (string, error) {
	if len(named) > 0 {
		return named[0], nil
	}
	all, err := history.List(ctx, s)
	if err != nil {
		return "", err
	}
	if len(all) == 0 {
		return "", history.ErrNoOperation
	}
	return all[0].ID, nil
}

// historyOutput is the output of `history -o json`.
type historyOutput struct {
	Operations []history.Operation `json:"operations"`
}
