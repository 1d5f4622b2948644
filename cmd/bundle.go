package cmd

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/format"
	"github.com/ha-install/ha-install/provision/bundle"
)

func newBundle() *cobra.Command {
	c := &cobra.Command{Use: "bundle", Short: "Inspect and verify software bundles"}
	c.AddCommand(newBundleInspect(), newBundleVerify())
	cli.Group(c)
	return c
}

func newBundleInspect() *cobra.Command {
	var output string
	c := &cobra.Command{Use: "inspect BUNDLE", Short: "List what a bundle holds", Args: cli.UsageArgs(cobra.ExactArgs(1))}
	cli.OutputFlag(c, &output, "text", "json")
	c.RunE = func(c *cobra.Command, args []string) error {
		b, err := openBundle(args[0])
		if err != nil {
			return err
		}
		defer b.Close()
		m := b.Manifest()
		if output == "json" {
			return format.WriteJSON(c.OutOrStdout(), m)
		}
		fmt.Fprintf(c.OutOrStdout(), "Kubernetes %s for linux/%s, %d items%s\n\n", m.KubernetesVersion, m.Arch, len(m.Items), packagesFor(m))
		w := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "KIND\tNAME\tVERSION\tSIZE\tSHA-256\tDISTRIBUTION\tROLES")
		for _, i := range m.Items {
			roles := make([]string, 0, len(i.Roles))
			for _, r := range i.Roles {
				roles = append(roles, string(r))
			}
			slices.Sort(roles)
			distribution := ""
			if i.Package != nil {
				distribution = i.Package.Distribution
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%.1f MB\t%.12s\t%s\t%s\n", i.Kind, i.Path, i.Version, float64(i.Size)/1e6, i.SHA256, format.OrDash(distribution), strings.Join(roles, ","))
		}
		return w.Flush()
	}
	return c
}

func newBundleVerify() *cobra.Command {
	return &cobra.Command{
		Use: "verify BUNDLE", Short: "Check every item of a bundle against its SHA-256 sum", Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, args []string) error {
			b, err := openBundle(args[0])
			if err != nil {
				return err
			}
			defer b.Close()
			n := 0
			if err := b.Verify(c.Context(), func(_ bundle.Item, err error) {
				if err == nil {
					n++
				}
			}); err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "%s: all %d items match the checksums in the manifest\n", args[0], n)
			return nil
		},
	}
}

func openBundle(file string) (*bundle.Bundle, error) {
	b, err := bundle.Open(file)
	if err != nil {
		return nil, fmt.Errorf("%w; want the file that spec.software.bundle names", err)
	}
	return b, nil
}

// packagesFor returns ", packages for DISTRIBUTIONS", or "" if the bundle has none.
func packagesFor(m bundle.Manifest) string {
	has := m.Distributions()
	if len(has) == 0 {
		return ""
	}
	return ", packages for " + strings.Join(has, " and ")
}
