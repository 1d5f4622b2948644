package verb

import (
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/cmd/view/tables"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

func newVersions() *cobra.Command {
	c := &cobra.Command{
		Use:   "versions [INVENTORY]",
		Short: "Compare the versions on every host with upstream or the bundle; nothing is changed",
		Long: `versions shows each host's versions above the bundle's. It covers static pods (from
their manifests), installed programs, and the running kubelet (from its Node). The
last line says whether an upgrade is due or was interrupted. If a host is
unreachable, that line names it and the exit code is 5.

If the software comes from upstream, or without an inventory, versions also lists
the newest patch of each minor and the patch that ha-install was tested with.

` + versionsHelp,
	}
	render := func(out io.Writer, v status.Versions) error { return tables.RenderVersions(out, v, c.Flags().Arg(0)) }
	cli.ReadOnlyVerb(c, status.CollectVersions, render, func(v status.Versions) error {
		if err := v.Err(); err != nil {
			return &exitcode.ReportedError{Err: err}
		}
		return nil
	})
	ofCluster := c.RunE
	c.Args = cli.UsageArgs(cobra.MaximumNArgs(1))
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return listReleases(c)
		}
		return ofCluster(c, args)
	}
	return c
}

// releaseList is what `versions -o json` prints without an inventory.
type releaseList struct {
	Schema   int                `json:"schema"`
	Upstream []upstream.Release `json:"upstream"`
}

func listReleases(c *cobra.Command) error {
	fetcher, err := upstream.New(upstream.Options{Log: c.ErrOrStderr(), Patience: 10 * time.Second})
	if err != nil {
		return err
	}
	releases, err := fetcher.Releases(c.Context())
	if err != nil {
		return err
	}
	if c.Flag("output").Value.String() == "json" {
		return format.WriteJSON(c.OutOrStdout(), releaseList{status.VersionsSchema, releases})
	}
	return tables.RenderReleases(c.OutOrStdout(), releases)
}

// versionsHelp is the contract of -o json.
const versionsHelp = `-o json prints one object with schema 1. The schema number rises only if a field
changes its meaning, not for new fields.
  state    none: no control plane; current: nothing to upgrade; due: an upgrade is
           possible; mixed: an upgrade was interrupted; refused: the upgrade is not
           allowed, see problems; unknown: some versions could not be read
  summary  the last line; next is the verb to run: upgrade or apply
  warnings the versions of etcd that are known to lose data, and what to run
  offer    kubernetes is the inventory's version; pods and programs are the
           bundle's versions by name
  hosts    ssh is "ok" or the connection error; pods are the static pods' image
           tags; programs are their reported versions, or "?"; node is the version
           of the running kubelet
  upstream minor, newest, tested and supported for each minor; upstreamError says
           why they are missing`
