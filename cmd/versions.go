package cmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/exitcode"
	"github.com/ha-install/ha-install/cmd/tables"
	"github.com/ha-install/ha-install/provision/status"
)

func newVersions() *cobra.Command {
	c := &cobra.Command{
		Use:   "versions INVENTORY",
		Short: "Compare the versions on every host with the bundle; nothing is changed",
		Long: `versions shows each host's versions above the bundle's. It covers static pods (from
their manifests), installed programs, and the running kubelet (from its Node). The
last line says whether an upgrade is due or was interrupted. If a host is
unreachable, that line names it and the exit code is 5.

` + versionsHelp,
	}
	render := func(out io.Writer, v status.Versions) error { return tables.RenderVersions(out, v, c.Flags().Arg(0)) }
	return cli.ReadOnlyVerb(c, status.CollectVersions, render, func(v status.Versions) error {
		if err := v.Err(); err != nil {
			return &exitcode.ReportedError{Err: err}
		}
		return nil
	})
}

// versionsHelp is the contract of -o json.
const versionsHelp = `-o json prints one object with schema 1. The schema number rises only if a field
changes its meaning, not for new fields.
  state    none: no control plane; current: nothing to upgrade; due: an upgrade is
           possible; mixed: an upgrade was interrupted; refused: the upgrade is not
           allowed, see problems; unknown: some versions could not be read
  summary  the last line; next is the verb to run: upgrade or apply
  offer    kubernetes is the inventory's version; pods and programs are the
           bundle's versions by name
  hosts    ssh is "ok" or the connection error; pods are the static pods' image
           tags; programs are their reported versions, or "?"; node is the version
           of the running kubelet`
