package bundlecmd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/gitignore"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

const bundleCreateHelp = `create downloads Kubernetes and all that it needs, checks sums and signatures, and
writes one file for a site without internet access. Name that file in
spec.software.bundle. An interrupted download resumes. The bundle also holds this release
of ha-install for Linux, with which the masters take their scheduled backups.

With --inventory, the bundle also holds its system packages, and the manifests, charts
and images of its addons.
The inventory then gives the release, the pod network and spec.software; flags go before it.

` + environmentHelp

const environmentHelp = `Environment:
  HA_INSTALL_MIRROR_FILES   default of --mirror-files; may hold user:password@
  HA_INSTALL_MIRROR_IMAGES  default of --mirror-images; logins are Docker's or Podman's
  HA_INSTALL_MIRROR_FOR     more of --mirror-for, separated by spaces; may hold user:password@
  HA_INSTALL_EXTRA_TRUST    default of --extra-trust
  HA_INSTALL_TRUST          default of --trust
  HA_INSTALL_CACHE          where downloads are kept
  HTTPS_PROXY, NO_PROXY, SSL_CERT_FILE, SSL_CERT_DIR`

type bundleCreateFlags struct {
	inventory, kubernetes        string
	architectures, distributions []string
	networkPolicy                string
	outputs                      []string
	software                     inventory.Software
}

func newBundleCreate() *cobra.Command {
	var f bundleCreateFlags
	c := &cobra.Command{
		Use: "create", Short: "Download and verify the software, and write it to one file", Long: bundleCreateHelp,
		Args: cli.UsageArgs(cobra.NoArgs), RunE: f.create, ValidArgsFunction: cobra.NoFileCompletions,
		Example: `  ha-install bundle create
  ha-install bundle create --kubernetes 1.38 --arch amd64,arm64 --distribution noble -o site.tar
  ha-install bundle create --inventory inventory.yaml -o site.tar`,
	}
	var usual []string
	for _, d := range distribution.All() {
		if d.Family.Format == distribution.Deb { // RPMs come with all their dependencies, so only on request
			usual = append(usual, d.Codename)
		}
	}
	f.releaseFlag(c, newestTestedMinor(), "a release (v1.38.0), the newest patch of a minor (1.38), or stable")
	f.catalogFlags(c, []string{"amd64"}, usual)
	f.serverFlags(c)
	c.Flags().StringVar(&f.inventory, "inventory", "", "an inventory whose packages, addons and their images are included; no host is contacted")
	c.Flags().StringArrayVarP(&f.outputs, "output", "o", nil, "the file or directory to write to; -o json prints the result as JSON, and may be given too")
	return c
}

func newestTestedMinor() string {
	tested := inventory.TestedVersions[len(inventory.TestedVersions)-1]
	return tested[1:strings.LastIndex(tested, ".")]
}

func codenames() (all []string) {
	for _, d := range distribution.All() {
		all = append(all, d.Codename)
	}
	return all
}

func complete(c *cobra.Command, flag string, values ...string) {
	_ = c.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)) // cannot fail: the flag exists
}

func (f *bundleCreateFlags) releaseFlag(c *cobra.Command, usual, usage string) {
	c.Flags().StringVar(&f.kubernetes, "kubernetes", usual, usage)
	complete(c, "kubernetes", append([]string{string(upstream.Stable)}, inventory.TestedVersions...)...)
}

// catalogFlags adds the flags that choose what is downloaded.
func (f *bundleCreateFlags) catalogFlags(c *cobra.Command, architectures, distributions []string) {
	flags := c.Flags()
	flags.StringSliceVar(&f.architectures, "arch", architectures, "the hosts' architectures: amd64, arm64")
	flags.StringSliceVar(&f.distributions, "distribution", distributions, "whose packages to include: "+strings.Join(codenames(), ", ")+", or none")
	flags.StringVar(&f.software.Versions.Containerd, "containerd", upstream.Containerd, "the version of containerd")
	flags.StringVar(&f.software.Versions.Runc, "runc", upstream.Runc, "the version of runc")
	flags.StringVar(&f.software.Versions.CNIPlugins, "cni-plugins", upstream.CNIPlugins, "the version of the CNI plugins")
	cli.ChoiceFlag(c, &f.networkPolicy, "network-policy", "", "ignore omits kube-router, which enforces NetworkPolicies",
		string(inventory.NetworkPolicyEnforce), string(inventory.NetworkPolicyIgnore))
	complete(c, "arch", "amd64", "arm64")
	complete(c, "distribution", append([]string{"none"}, codenames()...)...)
}

// serverFlags adds the flags that choose where to download from, and whom to trust.
func (f *bundleCreateFlags) serverFlags(c *cobra.Command) {
	flags := c.Flags()
	flags.StringVar(&f.software.Mirror.Files, "mirror-files", "", "a server that has URL/dl.k8s.io/..., URL/github.com/... and so on")
	flags.StringVar(&f.software.Mirror.Images, "mirror-images", "", "a registry that replaces the host of every image")
	flags.StringToStringVar(&f.software.MirrorFor, "mirror-for", nil, "a mirror for one source, such as ghcr.io=registry.example.com/ghcr; may be repeated")
	flags.StringVar(&f.software.Trust, "trust", "", "a file of CA certificates and PGP keys that replace upstream's")
	flags.StringVar(&f.software.ExtraTrust, "extra-trust", "", "a file of CA certificates and PGP keys to trust as well")
	flags.StringSliceVar(&f.software.SkipSignatures, "skip-signatures", nil, "check only the sums of these, or of all; the bundle records it")
	complete(c, "skip-signatures", inventory.Signed...)
}

// Created is what `bundle create -o json` prints.
type Created struct {
	File          string   `json:"file"`
	Bytes         int64    `json:"bytes"`
	Kubernetes    string   `json:"kubernetes"`
	Architectures []string `json:"architectures"`
	Distributions []string `json:"distributions,omitempty"`
}

func (f *bundleCreateFlags) create(c *cobra.Command, _ []string) error {
	var site *session.Session
	if f.inventory != "" {
		cluster, base, err := cli.Load(c, f.inventory)
		if err != nil {
			return err
		}
		site = &session.Session{Cluster: cluster, BaseDir: base}
		f.useInventory(c, site)
	}
	choice, wrongChoice := upstream.ParseChoice(f.kubernetes)
	request, wrongRequest := f.request()
	fetcher, wrongSettings := upstream.New(upstream.Options{Software: f.software, Log: c.ErrOrStderr()})
	err := errors.Join(wrongChoice, wrongRequest, wrongSettings)
	if err != nil {
		return &exitcode.UsageError{Err: err}
	}
	if request.Kubernetes, err = fetcher.Resolve(c.Context(), choice); err != nil {
		return err
	}
	file, asJSON := f.destination(request)
	if err := errors.Join(inventory.CheckVersion(request.Kubernetes), checkBundleFile(file)); err != nil {
		return &exitcode.UsageError{Err: err}
	}
	b, err := fetchFor(c, fetcher, request, site)
	if err != nil {
		return err
	}
	if err := addPrograms(c, b); err != nil {
		return err
	}
	if _, err := b.Save(c.Context(), file); err != nil {
		return err
	}
	gitignore.Add(file)
	info, err := os.Stat(file)
	if err != nil {
		return err
	}
	m := b.Manifest()
	warnOfSignatures(c, m)
	if asJSON {
		return format.WriteJSON(c.OutOrStdout(), Created{file, info.Size(), m.KubernetesVersion, m.Architectures(), m.Distributions()})
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "%s: Kubernetes %s for linux/%s%s, %s\n", file, m.KubernetesVersion, m.Arch, packagesFor(m), units.Bytes(info.Size()))
	return err
}

// fetchFor adds what the inventory needs to the request. site is nil without an inventory.
func fetchFor(c *cobra.Command, fetcher *upstream.Fetcher, request upstream.Request, site *session.Session) (b *bundle.Bundle, err error) {
	if site == nil {
		return fetcher.Fetch(c.Context(), request)
	}
	request.Packages = site.Cluster.PackagesOf(site.Cluster.Spec.Hosts...)
	var warnings []string
	if request.Addons, warnings, err = inputs.AddonsToBundle(c.Context(), site, request.Kubernetes); err != nil {
		return nil, err
	}
	for _, warning := range warnings {
		c.PrintErrln("warning:", warning)
	}
	if cni := site.Cluster.Spec.Network.CNI; cni.Managed() {
		request = request.ForNetwork(cni)
	}
	if b, err = fetcher.Fetch(c.Context(), request); err != nil {
		return nil, err
	}
	chart, err := inputs.NetworkChart(c.Context(), site, b, nil)
	if chart == nil {
		return b, err
	}
	images, _, err := chart.NeededImages(c.Context()) // the inventory's values may turn more on
	if err != nil {
		return nil, err
	}
	request.Addons.Images = append(request.Addons.Images, images...)
	return fetcher.Fetch(c.Context(), request)
}

// request checks the flags and reports all that are wrong.
func (f *bundleCreateFlags) request() (upstream.Request, error) {
	r := upstream.Request{Flannel: true, NetworkPolicy: f.networkPolicy != string(inventory.NetworkPolicyIgnore)}
	var wrong []error
	for _, text := range strings.Fields(cmp.Or(strings.TrimSpace(strings.Join(f.architectures, " ")), "amd64")) {
		if arch, err := bundle.ParseArch(text); err != nil {
			wrong = append(wrong, fmt.Errorf("--arch: %w", err))
		} else if !slices.Contains(r.Architectures, arch) {
			r.Architectures = append(r.Architectures, arch)
		}
	}
	slices.Sort(r.Architectures)
	for _, text := range f.distributions {
		if text = strings.TrimSpace(text); text == "" || strings.EqualFold(text, "none") {
			continue
		}
		if d, err := distribution.Parse(text); err != nil {
			wrong = append(wrong, fmt.Errorf("--distribution: %w", err))
		} else if !slices.Contains(r.Distributions, d) {
			r.Distributions = append(r.Distributions, d)
		}
	}
	f.software.SkipSignatures = strings.Fields(strings.ToLower(strings.Join(f.software.SkipSignatures, " ")))
	for _, name := range f.software.SkipSignatures {
		if !slices.Contains(inventory.Signed, name) {
			wrong = append(wrong, fmt.Errorf("--skip-signatures: %q is not known; want one of %s", name, strings.Join(inventory.Signed, ", ")))
		}
	}
	versions := f.software.Versions.Check()
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		wrong = append(wrong, fmt.Errorf("%s: %w", name, versions[name]))
	}
	return r, errors.Join(wrong...)
}

// destination reads -o, which names a format on every other verb and so may do that here too.
func (f *bundleCreateFlags) destination(r upstream.Request) (file string, asJSON bool) {
	file = "."
	for _, value := range f.outputs {
		switch lower := strings.ToLower(value); lower {
		case "json", "text":
			asJSON = lower == "json"
		default:
			file = cmp.Or(value, file)
		}
	}
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		file = filepath.Join(file, "ha-install-bundle-"+r.Kubernetes+"-"+strings.Join(r.Architectures, "-")+".tar")
	}
	return file, asJSON
}

// checkBundleFile refuses before the download. Only a bundle or an empty file may be replaced.
func checkBundleFile(file string) error {
	if info, err := os.Stat(file); err == nil && (info.Size() > 0 || !info.Mode().IsRegular()) {
		old, err := bundle.Open(file)
		if err != nil {
			return fmt.Errorf("-o %s: the file exists and is not a bundle; remove it, or name another", file)
		}
		old.Close()
	}
	return cli.Writable(file)
}
