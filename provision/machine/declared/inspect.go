package declared

import (
	"cmp"
	"context"
	"embed"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/masterfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/templates"
)

//go:embed *.sh
var scripts embed.FS

// SoftwareScript prints the programs that a host lacks, and its containers and images.
var SoftwareScript = shell.Script(scripts, "declared/software.sh", nil)

const osRelease = "/etc/os-release"

// Gap is an item that a host does not have as declared.
type Gap struct {
	Item
	Edited bool // the file is there, with another content
	// Dormant means that the item's daemon does not run, so the host may not be set up at all.
	Dormant bool
	Text    string
	Remedy  string // a clause that ends with the command
}

func (g Gap) String() string { return g.Text + "; " + g.Remedy }

// ByApply reports whether apply closes the gap.
func (g Gap) ByApply() bool { return g.Edited || g.Remedy == byApply }

// Inspect compares a host with its whole declaration.
func Inspect(ctx context.Context, r host.Reader, c *inventory.Cluster, ih inventory.Host) ([]Gap, error) {
	gaps, err := InspectAll(ctx, r, c, ih)
	return slices.DeleteFunc(gaps, func(g Gap) bool { return g.Dormant }), err
}

// InspectAll is Inspect with the dormant gaps.
func InspectAll(ctx context.Context, r host.Reader, c *inventory.Cluster, ih inventory.Host) ([]Gap, error) {
	h, found, err := identify(ctx, r, Host{Host: ih, Cluster: c})
	if err != nil {
		return nil, err
	}
	items, err := h.Items(found)
	if err != nil || len(items) == 0 {
		return nil, err
	}
	seen, err := h.observe(ctx, r, items)
	if err != nil {
		return nil, err
	}
	var gaps []Gap
	for _, item := range items {
		g := seen.judge(h, item)
		g.Dormant = !seen.units[item.unit].Active
		if g.Text != "" && !slices.ContainsFunc(gaps, func(known Gap) bool { return known.Text == g.Text && known.Dormant == g.Dormant }) {
			gaps = append(gaps, g)
		}
	}
	return gaps, nil
}

func identify(ctx context.Context, r host.Reader, h Host) (_ Host, found Found, _ error) {
	signs := slices.Concat([]string{layout.AdoptedFile, layout.SettingsFile}, LinkSigns, templates.PathsOfDefaults())
	if h.Cluster.IsAdopted() {
		signs = append(signs, layout.MarkerFile, kubehost.KubeletConf)
	}
	seen, err := r.Stat(ctx, signs...)
	read := func(name string) []byte {
		content, failed := system.ReadOptional(ctx, r, name)
		err = cmp.Or(err, failed)
		return content
	}
	if !h.Cluster.KnowsDefaults() {
		h.Cluster = h.Cluster.WithDefaults(defaultsIn(seen))
	}
	h.Release, h.Adopted = distribution.Identify(read(osRelease)), setUpByItsOwner(h.Cluster, seen)
	found = Found{links: LinksIn(seen), record: Record(seen)}
	if h.Role != inventory.RoleLoadBalancer {
		config := read(templates.ContainerdConfigPath)
		found.pause, found.noDropIns, found.flags = pauseImage.Find(config), HasNoDropIns(config), read(KubeletFlagsFile)
	}
	if h.Role == inventory.RoleControlPlane && len(h.Cluster.Spec.MasterFiles) > 0 {
		var failed error
		found.masterFiles, failed = masterfiles.Read(ctx, r)
		err = cmp.Or(err, failed)
	}
	if h.Cluster.Balances(h.Host) {
		found.link, _ = system.InterfaceOf(ctx, r, h.IP().String()) // another check reports a changed address
	}
	return h, found, err
}

// defaultsIn returns the defaults of which a host has any file. It serves a report, which asks all hosts at once, and
// must not wait for a master to tell the cluster's.
func defaultsIn(seen map[string]host.FileInfo) (d inventory.Defaults) {
	for _, name := range inventory.AllDefaults() {
		if slices.ContainsFunc(templates.PathsOfDefault(name), func(path string) bool { return seen[path].Sum != "" }) {
			d = d.With(name)
		}
	}
	return d
}

// setUpByItsOwner reports whether a host is adopted, or awaits that: it has joined, but ha-install has never claimed it.
func setUpByItsOwner(c *inventory.Cluster, seen map[string]host.FileInfo) bool {
	has := func(name string) bool { return seen[name].Sum != "" }
	return has(layout.AdoptedFile) || c.IsAdopted() && has(kubehost.KubeletConf) && !has(layout.MarkerFile)
}

// Record returns the path of the documents that kubeadm last made a master from. seen must cover layout.SettingsFile.
func Record(seen map[string]host.FileInfo) string {
	if _, there := seen[layout.SettingsFile]; there {
		return layout.SettingsFile
	}
	return kubehost.InitConfig
}

// observed is what a host has of its items.
type observed struct {
	kernel
	files                      map[string]host.FileInfo
	units                      map[string]system.Unit
	programs, packages, images []string // that it lacks
}

// packaged are the programs that come from the distribution's package of the same name.
var packaged = []string{"haproxy", "keepalived", "iptables"}

func (h Host) observe(ctx context.Context, r host.Reader, items []Item) (o observed, _ error) {
	var asking errgroup.Group
	asking.Go(func() (err error) { o.files, err = r.Stat(ctx, namesOf(FileKind, items)...); return err })
	asking.Go(func() (err error) { o.kernel, err = readKernel(ctx, r, namesOf(SwitchKind, items)); return err })
	asking.Go(func() error {
		names := namesOf(UnitKind, items)
		units, err := system.ReadUnits(ctx, r, names...)
		if err != nil {
			return err
		}
		o.units = map[string]system.Unit{}
		for i, u := range units {
			o.units[names[i]] = u
		}
		out, err := readSoftware(ctx, r, h.getsSoftware() && o.units["containerd"].Active, items) // ctr would wait for it
		o.programs, o.images = parseSoftware(string(out))
		if wanted := namesOf(PackageKind, items); err == nil && len(wanted)+len(sets.New(packaged...).Intersection(sets.New(o.programs...))) > 0 {
			o.packages, err = hostpkg.For(h.Release.Family).Missing(ctx, r, append(wanted, packaged...))
		}
		return err
	})
	err := asking.Wait()
	return o, err
}

func readSoftware(ctx context.Context, r host.Reader, withImages bool, items []Item) ([]byte, error) {
	argv := []string{"sh", "-c", SoftwareScript, "ha-install-software", map[bool]string{true: "yes", false: "no"}[withImages]}
	return r.Query(ctx, append(argv, namesOf(ProgramKind, items)...)...)
}

// parseSoftware returns the missing programs, and the repositories of which no image in use is left. An
// old container may outlive its image, once a newer one has taken over.
func parseSoftware(out string) (programs, repositories []string) {
	first, stored, _ := strings.Cut(out, "--\n")
	have, used, kept := sets.New(strings.Fields(stored)...), sets.New[string](), sets.New[string]()
	for line := range strings.Lines(first) {
		switch f := strings.Fields(line); {
		case len(f) == 2 && f[0] == "lacks":
			programs = append(programs, f[1])
		case len(f) > 2 && strings.ContainsAny(f[1], ":@"):
			repository := f[1][:strings.IndexAny(f[1], ":@")]
			if used.Insert(repository); have.Has(f[1]) {
				kept.Insert(repository)
			}
		}
	}
	return programs, sets.List(used.Difference(kept))
}

const (
	byApply = "run ha-install apply INVENTORY"
	byRoot  = "run there as root: "
)

// judge returns a gap without a text if the host has the item.
func (o observed) judge(h Host, item Item) Gap {
	g := Gap{Item: item, Remedy: cmp.Or(item.remedy, byApply)}
	missing := map[Kind][]string{ProgramKind: o.programs, PackageKind: o.packages, ImageKind: o.images}
	switch file := o.files[item.Name]; {
	case item.Kind == FileKind && file.Size == 0, slices.Contains(missing[item.Kind], item.Name):
		if g.Text = fmt.Sprintf("the %s %s is missing", item.Kind, item.Name); item.Vital {
			g.Text += ", and the next boot needs it"
		}
		if item.Kind == ProgramKind && item.Name != templates.BackupProgram {
			g.Remedy = o.remedyForProgram(h, item.Name)
		}
	case item.Kind == FileKind && item.Sum != "" && item.Sum != file.Sum:
		g.Edited, g.Vital = true, false
		g.Text = item.Name + " is not what the inventory gives it"
		g.Remedy = "ha-install plan INVENTORY shows the difference" + keptBy[item.Name] + "; to overwrite the file, " + byApply
	case item.Kind == UnitKind && o.units[item.Name].Disabled:
		g.Text = item.Name + " is disabled, and would not start at the next boot"
	case item.Kind == SwitchKind && o.offAtBoot[item.Name] != "":
		g.Text = o.offAtBoot[item.Name] + " turns " + item.Name + " off at the next boot, and pods need it"
		g.Remedy = byRoot + shell.Quote([]string{"sed", "-i", "--follow-symlinks", "/^[^#]*" + strings.Split(item.Name, ".")[1] + ".*forward.*= *0/s/^/#/", o.offAtBoot[item.Name]})
	case item.Kind == SwitchKind && slices.Contains(o.off, item.Name):
		g.Text, g.Vital = item.Name+" is off, and pods need it", false // a boot turns it on
	}
	return g
}

// keptBy says where an edit of a file belongs.
var keptBy = map[string]string{
	templates.ContainerdConfigPath: ", and your own settings belong in spec.containerd",
	templates.AuthenticationPath:   ", and your own settings belong in spec.authentication",
	templates.SysctlPath:           ", and your own settings belong in another file beside it",
}

func (o observed) remedyForProgram(h Host, name string) string {
	switch {
	case !h.getsSoftware():
		return "install it there again"
	case !slices.Contains(packaged, name) || slices.Contains(o.packages, name):
		return byApply
	case h.Release.Format == distribution.Deb: // the host may reach no repository
		return byRoot + "dpkg --remove --force-depends " + name + "; then " + byApply
	}
	return byRoot + "dnf reinstall '*/sbin/" + name + "'"
}
