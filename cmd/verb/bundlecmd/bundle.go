// Package bundlecmd has the verbs of ha-install bundle.
package bundlecmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

// New returns the group of verbs.
func New() *cobra.Command {
	c := &cobra.Command{Use: "bundle", Short: "Create, inspect and verify software bundles"}
	c.AddCommand(newBundleCreate(), newBundleInspect(), newBundleVerify())
	cli.Group(c)
	return c
}

func newBundleInspect() *cobra.Command {
	var output string
	c := &cobra.Command{Use: "inspect BUNDLE", Short: "List what a bundle holds, where it came from and who signed it", Args: cli.UsageArgs(cobra.ExactArgs(1))}
	cli.OutputFlag(c, &output, "text", "json")
	c.RunE = func(c *cobra.Command, args []string) error {
		b, err := openBundle(args[0])
		if err != nil {
			return err
		}
		defer b.Close()
		m := b.Manifest()
		warnOfSignatures(c, m)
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
		if err := w.Flush(); err != nil {
			return err
		}
		return renderOrigins(c.OutOrStdout(), m)
	}
	return c
}

// renderOrigins lists each download with the items that came out of it.
func renderOrigins(out io.Writer, m bundle.Manifest) error {
	var origins []bundle.Origin
	gave := map[bundle.Origin][]string{}
	for _, item := range m.Items {
		if item.Origin.URL != "" && gave[item.Origin] == nil {
			origins = append(origins, item.Origin)
		}
		gave[item.Origin] = append(gave[item.Origin], item.Path)
	}
	var text strings.Builder
	for _, o := range origins {
		signer := cmp.Or(o.SignedBy, "unknown: only its sum is checked")
		if o.SignedBy == "" && upstream.IsPinned(o) {
			signer = "not needed: its digest is pinned"
		}
		if o.SignatureSkipped {
			signer = "NOT CHECKED, on request"
		}
		fmt.Fprintf(&text, "\n%s\n  sha256     %s\n  signed by  %s\n", o.URL, o.SHA256, signer)
		if o.Mirror != "" {
			fmt.Fprintf(&text, "  mirror     %s\n", o.Mirror)
		}
		fmt.Fprintf(&text, "  items      %s\n", strings.Join(gave[o], ", "))
	}
	_, err := io.WriteString(out, text.String())
	return err
}

func warnOfSignatures(c *cobra.Command, m bundle.Manifest) {
	if warning := m.SignatureWarning(); warning != "" {
		fmt.Fprintln(c.ErrOrStderr(), warning)
	}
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
			warnOfSignatures(c, b.Manifest())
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
