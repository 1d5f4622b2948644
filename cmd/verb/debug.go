package verb

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/report/debuginfo"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
)

// debugArchive is what `debug -o json` prints.
type debugArchive struct {
	File    string   `json:"file"`
	Entries []string `json:"entries"`
}

func newDebug() *cobra.Command {
	var file, output string
	c := cli.InventoryArg(&cobra.Command{
		Use: "debug INVENTORY", Short: "Collect status, logs and host settings into one file for a bug report",
		Long: `debug writes the results of status and preflight, and each host's system, network,
firewall, SELinux denials and recent logs, to a .tar.gz. It changes nothing and
works with hosts that are down.

It reads no keys, kubeconfigs or logins, nor the inventory's text, and removes what
looks like a secret from the logs. Names and addresses stay: read it before you send it.`,
		Example: "  ha-install debug inventory.yaml --file report.tar.gz",
	})
	c.Flags().StringVar(&file, "file", "", "the archive to write, which must not exist; default: ha-install-debug-CLUSTER-TIME.tar.gz")
	cli.OutputFlag(c, &output, "text", "json")
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		name := "ha-install-debug-" + cluster.Metadata.Name + "-" + time.Now().UTC().Format("20060102T150405Z")
		file = cmp.Or(file, name+".tar.gz")
		if err := cli.Writable(file); err != nil {
			return &exitcode.UsageError{Err: err}
		}
		s := cli.Connect(c, cluster, base)
		defer s.Close()
		s.SetReadOnly()
		files, err := collectDebugInfo(c, s)
		if err != nil {
			return err
		}
		packed, err := debuginfo.Archive(name, files)
		if err == nil {
			err = cli.WriteNewFile(file, packed)
		}
		if err != nil {
			return err
		}
		if output == "json" {
			return format.WriteJSON(c.OutOrStdout(), debugArchive{file, slices.Sorted(maps.Keys(files))})
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "wrote %s; it has names, addresses and logs, so read it before you send it\n", file)
		return err
	}
	return c
}

func collectDebugInfo(c *cobra.Command, s *session.Session) (map[string][]byte, error) {
	fmt.Fprintf(c.ErrOrStderr(), "reading %d hosts\n", len(s.Cluster.Spec.Hosts))
	files := debuginfo.Collect(c.Context(), s)
	var seen, checked bytes.Buffer
	err := cmp.Or(format.WriteJSON(&seen, status.Collect(c.Context(), s)), format.WriteJSON(&checked, node.PreflightReport(c.Context(), s, nil)))
	files["status.json"], files["preflight.json"], files["version.txt"] = seen.Bytes(), checked.Bytes(), []byte(c.Root().Version+"\n")
	return files, cmp.Or(err, c.Context().Err())
}
