package bundlecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

// NewSoftware returns the verbs of ha-install software, which share the flags of bundle create.
func NewSoftware() *cobra.Command {
	c := &cobra.Command{Use: "software", Short: "Check the downloads, list what a mirror must hold, and show the cache"}
	c.AddCommand(newSoftwareCheck(), newSoftwareSources(), newSoftwareCache())
	cli.Group(c)
	return c
}

// CheckReport is what `software check -o json` prints.
type CheckReport struct {
	Mismatches int                `json:"mismatches"`
	Downloads  []upstream.Checked `json:"downloads"`
}

// SourceList is what `software sources -o json` prints.
type SourceList struct {
	Kubernetes string            `json:"kubernetes"`
	Sources    []upstream.Source `json:"sources"`
}

// CacheList is what `software cache -o json` prints.
type CacheList struct {
	Directory string            `json:"directory"`
	Downloads []upstream.Cached `json:"downloads"`
}

const inventoryHelp = `

No host is contacted. An inventory gives the release and spec.software; flags go before it.

` + environmentHelp

type softwareVerb struct {
	bundleCreateFlags
	output string
}

func (v *softwareVerb) command(name, short, long string, run func(*cobra.Command, *upstream.Fetcher, []upstream.Request) error) *cobra.Command {
	c := cli.InventoryArg(&cobra.Command{Use: name + " [INVENTORY]", Short: short, Long: long + inventoryHelp})
	c.Args = cli.UsageArgs(cobra.MaximumNArgs(1))
	cli.OutputFlag(c, &v.output, "text", "json")
	v.serverFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		fetcher, requests, err := v.open(c, args)
		if err != nil {
			return err
		}
		return run(c, fetcher, requests)
	}
	return c
}

// open returns one request for the chosen release, or else one for each tested release.
func (v *softwareVerb) open(c *cobra.Command, args []string) (*upstream.Fetcher, []upstream.Request, error) {
	cni := inventory.CNI{Plugin: inventory.CNIFlannel}
	for _, file := range args {
		cluster, base, err := cli.Load(c, file)
		if err != nil {
			return nil, nil, err
		}
		v.useInventory(c, &session.Session{Cluster: cluster, BaseDir: base})
		cni = cluster.Spec.Network.CNI
	}
	request, wrong := v.request()
	request = request.ForNetwork(cni)
	releases := inventory.TestedVersions
	choice, wrongChoice := upstream.ParseChoice(cmp.Or(v.kubernetes, releases[0]))
	fetcher, wrongSettings := upstream.New(upstream.Options{Software: v.software, Log: c.ErrOrStderr()})
	if err := errors.Join(wrongChoice, wrong, wrongSettings); err != nil {
		return nil, nil, &exitcode.UsageError{Err: err}
	}
	if v.kubernetes != "" {
		release, err := fetcher.Resolve(c.Context(), choice)
		if err != nil {
			return nil, nil, err
		}
		if err := inventory.CheckVersion(release); err != nil {
			return nil, nil, &exitcode.UsageError{Err: err}
		}
		releases = []string{release}
	}
	var requests []upstream.Request
	for _, request.Kubernetes = range releases {
		requests = append(requests, request)
	}
	return fetcher, requests, nil
}

// useInventory takes the settings that no flag gave.
func (f *bundleCreateFlags) useInventory(c *cobra.Command, s *session.Session) {
	spec, own := s.Cluster.Spec, &f.software
	file := func(name string) string {
		if name == "" {
			return ""
		}
		return s.Path(name)
	}
	take := func(flag string, into *string, value string) {
		if !c.Flags().Changed(flag) && value != "" {
			*into = value
		}
	}
	take("kubernetes", &f.kubernetes, spec.Kubernetes.Version)
	take("network-policy", &f.networkPolicy, string(spec.Network.CNI.NetworkPolicy))
	take("mirror-files", &own.Mirror.Files, spec.Software.Mirror.Files)
	take("mirror-images", &own.Mirror.Images, spec.Software.Mirror.Images)
	take("trust", &own.Trust, file(spec.Software.Trust))
	take("extra-trust", &own.ExtraTrust, file(spec.Software.ExtraTrust))
	take("containerd", &own.Versions.Containerd, spec.Software.Versions.Containerd)
	take("runc", &own.Versions.Runc, spec.Software.Versions.Runc)
	take("cni-plugins", &own.Versions.CNIPlugins, spec.Software.Versions.CNIPlugins)
	if !c.Flags().Changed("skip-signatures") {
		own.SkipSignatures = spec.Software.SkipSignatures
	}
	mirrors := map[string]string{}
	maps.Copy(mirrors, spec.Software.MirrorFor)
	maps.Copy(mirrors, own.MirrorFor)
	own.MirrorFor = mirrors
}

func newSoftwareCheck() *cobra.Command {
	var v softwareVerb
	c := v.command("check", "Download and verify all software, and report every mismatch",
		`check downloads the software from upstream or your mirrors, and verifies it as apply
does. It neither uses nor fills the cache. It reports every download that is missing,
unsigned, wrongly signed or not the pinned one; the exit code is then 21.
By default it checks the whole catalog, which takes several GB.`, v.check)
	v.releaseFlag(c, "", "a release (v1.38.0), the newest patch of a minor (1.38), or stable (default: every tested release)")
	v.catalogFlags(c, []string{"amd64", "arm64"}, codenames())
	return c
}

func (v *softwareVerb) check(c *cobra.Command, fetcher *upstream.Fetcher, requests []upstream.Request) error {
	results, advice, err := fetcher.Check(c.Context(), requests)
	if err != nil {
		return err
	}
	report, rows := CheckReport{Downloads: results}, []string{"STATUS\tNAME\tARCH\tDETAIL"}
	for _, r := range results {
		if r.Status != upstream.CheckOK {
			report.Mismatches++
		}
		rows = append(rows, strings.Join([]string{r.Status, r.Name, r.Arch, r.Detail}, "\t"))
	}
	if err := writeResult(c.OutOrStdout(), v.output, report, rows); err != nil || report.Mismatches == 0 {
		return err
	}
	return fmt.Errorf("%w: %d of %d\n%s", exitcode.ErrMismatch, report.Mismatches, len(results), advice)
}

func newSoftwareSources() *cobra.Command {
	var v softwareVerb
	c := v.command("sources", "List every file and image that a mirror must hold",
		`sources prints the URLs and image references that ha-install downloads, with those of
their sums and signatures. To find them it downloads kubeadm, manifests and package
indexes. While your mirror is empty, run it without mirror settings, so that it asks upstream.`, v.sources)
	v.releaseFlag(c, newestTestedMinor(), "a release (v1.38.0), the newest patch of a minor (1.38), or stable")
	v.catalogFlags(c, []string{"amd64"}, nil)
	return c
}

func (v *softwareVerb) sources(c *cobra.Command, fetcher *upstream.Fetcher, requests []upstream.Request) error {
	request := requests[len(requests)-1]
	sources, err := fetcher.Sources(c.Context(), request)
	if err != nil {
		return err
	}
	rows := []string{"KIND\tUPSTREAM\tMIRROR"}
	for _, s := range sources {
		rows = append(rows, s.Kind+"\t"+s.Upstream+"\t"+format.OrDash(s.Mirror))
	}
	return writeResult(c.OutOrStdout(), v.output, SourceList{request.Kubernetes, sources}, rows)
}

func newSoftwareCache() *cobra.Command {
	var v softwareVerb
	return v.command("cache", "List what the download cache holds",
		`cache lists the downloads on this machine. It contacts no server. A run uses only those
that are "ready": they are complete, and were verified under the same mirrors and trust.`, v.cache)
}

func (v *softwareVerb) cache(c *cobra.Command, fetcher *upstream.Fetcher, _ []upstream.Request) error {
	dir, dirErr := upstream.CacheDir()
	cached, err := fetcher.Cached()
	if err := errors.Join(dirErr, err); err != nil {
		return err
	}
	slices.SortStableFunc(cached, func(a, b upstream.Cached) int { return strings.Compare(a.Name, b.Name) })
	rows := []string{fmt.Sprintf("%s holds %d downloads\n", dir, len(cached)), "NAME\tARCH\tSIZE\tSTATE\tVERIFIED"}
	for _, d := range cached {
		state := "ready"
		if !d.Complete {
			state = "damaged"
		} else if !d.Current {
			state = "other settings"
		}
		rows = append(rows, strings.Join([]string{d.Name, d.Arch, units.Bytes(d.Bytes), state, d.Proof}, "\t"))
	}
	return writeResult(c.OutOrStdout(), v.output, CacheList{dir, cached}, rows)
}

// writeResult prints the document as JSON, or else the rows, whose cells are separated by tabs.
func writeResult[T CheckReport | SourceList | CacheList](out io.Writer, output string, document T, rows []string) error {
	if output == "json" {
		return format.WriteJSON(out, document)
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	_, err := fmt.Fprintln(w, strings.Join(rows, "\n"))
	return errors.Join(err, w.Flush())
}
