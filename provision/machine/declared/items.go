package declared

import (
	"bytes"
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/masterfiles"
	"github.com/ha-install/ha-install/templates"
)

// Kind is a sort of thing that a host must have.
type Kind string

// The kinds of items.
const (
	FileKind    Kind = "file"
	UnitKind    Kind = "unit"
	SwitchKind  Kind = "kernel setting"
	ProgramKind Kind = "program"
	PackageKind Kind = "package"
	ImageKind   Kind = "image"
)

// Item is one thing that a host must have, as far as the inventory alone can tell. It needs neither the
// software nor any secret.
type Item struct {
	Kind Kind
	Name string
	// Sum is that of a file; "" if its content depends on more than the inventory.
	Sum string
	// Vital means that the host would not work after a boot without it.
	Vital bool

	unit   string // it counts while this unit runs: other checks report a host that is down or not set up
	remedy string // see Gap; "" if apply brings it back
}

// Found is what Items must be told of the host itself. The zero value will do for a list of names.
type Found struct {
	links     Links
	link      string // the interface of its internal address
	pause     []byte // the sandbox image, which the bundle decides
	noDropIns bool   // the bundle decides that, too
	flags     []byte // the kubelet's
	record    string // see joinedFiles
	// masterFiles is nil if it is not known which of the inventory's files a master has got.
	masterFiles masterfiles.Index
}

// pauseImage matches that setting alone, because spec.containerd may name other images.
var pauseImage = regexp.MustCompile(`\bsandbox = ["'][^\s"']*/pause:[^\s"']*["']`)

// unknown stands for a value that only the hosts have.
const unknown = "unknown"

// Items lists the whole declaration.
func (h Host) Items(found Found) (all []Item, err error) {
	if h.Role != inventory.RoleLoadBalancer {
		if all, err = h.nodeItems(found); err != nil {
			return nil, err
		}
	}
	if h.Cluster.RunsHAProxy(h.Host) {
		link := cmp.Or(found.link, unknown)
		files, err := h.BalancerFiles(templates.Balancer{CAPEM: []byte(unknown), Link: link, Interface: cmp.Or(h.Cluster.BalancingOn(h.Host).Spec.LoadBalancer.Interface, link)})
		if err != nil {
			return nil, err
		}
		s := Balancer(files)
		all = append(all, s.items(s.Units[len(s.Units)-1].Name, templates.HAProxyCAPath)...)
		for _, u := range s.Units {
			all = append(all, named(ProgramKind, u.Name, u.Name)...)
		}
	}
	for _, name := range h.Cluster.PackagesOf(h.Host) {
		if len(all) > 0 {
			all = append(all, Item{Kind: PackageKind, Name: name, unit: all[0].unit})
		}
	}
	timers, err := h.timerItems()
	return append(all, timers...), err
}

func (h Host) nodeItems(found Found) ([]Item, error) {
	const unit = "kubelet"
	var files []templates.File
	var opaque []string
	if !h.Adopted {
		egress, err := templates.EgressFiles(h.Cluster, templates.Egress{})
		if err == nil {
			files, err = h.NodeFiles(NodeInputs{Egress: egress, Links: found.links, NoDropIns: found.noDropIns})
		}
		if err != nil {
			return nil, err
		}
		for _, f := range egress {
			opaque = append(opaque, f.Path)
		}
	}
	if h.Cluster.Spec.Network.HasIPv6() {
		opaque = append(opaque, templates.SysctlPath, templates.FlannelConflistPath)
	}
	for i, f := range files {
		if f.Path == templates.ContainerdConfigPath && found.pause != nil {
			files[i].Content = pauseImage.ReplaceAllLiteral(f.Content, found.pause)
		}
	}
	all := append(h.Node(hostfiles.FromTemplates(files), true).items(unit, opaque...), named(ProgramKind, unit, h.nodePrograms()...)...)
	joined := h.joinedFiles(found.record)
	for _, name := range slices.Sorted(maps.Keys(joined)) {
		all = append(all, Item{Kind: FileKind, Name: name, Vital: !h.Adopted || name != KubeletFlagsFile, unit: unit, remedy: joined[name]})
	}
	for _, f := range templates.KubeletDropIn(h.Host) {
		if found.flags == nil || bytes.Contains(found.flags, []byte(path.Dir(f.Path))) { // else it awaits an upgrade
			all = append(all, Item{Kind: FileKind, Name: f.Path, Vital: true, unit: unit, remedy: "run ha-install upgrade INVENTORY"})
		}
	}
	for _, f := range h.Cluster.Spec.MasterFiles {
		if h.Role == inventory.RoleControlPlane && (found.masterFiles == nil || found.masterFiles.Sum(f.Path()) != "") { // else it awaits its turn
			all = append(all, Item{Kind: FileKind, Name: f.Path(), Vital: true, unit: unit})
		}
	}
	if h.getsSoftware() {
		all = append(all, named(ImageKind, "containerd", images...)...)
	}
	return all, nil
}

// timers returns the sets of a master's timers, with empty credentials.
func (h Host) timers() (all []Set, err error) {
	add := func(s Set, failed error) { all, err = append(all, s), cmp.Or(err, failed) }
	if spec := h.Cluster.Spec; h.Role == inventory.RoleControlPlane {
		if spec.Backup.Schedule != "" {
			add(h.Backups(make([]templates.CopyKeys, len(spec.Backup.Copies)), h.Release.SELinux))
		}
		if templates.NeedsRenewalTimer(h.Cluster) {
			add(h.Renewal(h.Release.SELinux))
		}
		if spec.Alerts.NeedsWatcher() {
			add(h.Alerts(nil, h.Release.SELinux))
		}
	}
	return all, err
}

func (h Host) timerItems() (all []Item, _ error) {
	timers, err := h.timers()
	for _, s := range timers {
		unit := s.Units[0].Name
		own := s.items(unit, templates.BackupConfigPath, templates.BackupCopyDir, templates.AlertsReceiversPath)
		own = slices.DeleteFunc(own, func(item Item) bool {
			return slices.ContainsFunc(all, func(known Item) bool { return known.Name == item.Name }) // two sets may share a unit
		})
		all = slices.Concat(all, own, named(ProgramKind, unit, templates.BackupProgram))
	}
	if h.Cluster.Spec.Backup.ByDefault() { // apply leaves out a destination whose credentials a master cannot use
		all = slices.DeleteFunc(all, func(item Item) bool { return templates.IsCopyFile(item.Name, -1) })
	}
	for i := range all { // a timer is no reason to refuse an urgent reboot
		all[i].Vital = false
	}
	return all, err
}

// items gives no sum to the files whose paths begin with one of opaque.
func (s Set) items(unit string, opaque ...string) (all []Item) {
	for _, f := range s.Files {
		item := named(FileKind, unit, f.Path)[0]
		if !slices.ContainsFunc(opaque, func(prefix string) bool { return strings.HasPrefix(f.Path, prefix) }) {
			item.Sum = hostfiles.Sum(f)
		}
		all = append(all, item)
	}
	for _, u := range s.Units {
		all = append(all, named(UnitKind, u.Name, u.Name)...)
	}
	return append(all, named(SwitchKind, unit, s.Switches...)...)
}

func named(kind Kind, unit string, names ...string) (all []Item) {
	for _, name := range names {
		all = append(all, Item{Kind: kind, Name: name, Vital: !dispensable.MatchString(name), unit: unit})
	}
	return all
}

func namesOf(kind Kind, items []Item) (names []string) {
	for _, item := range items {
		if item.Kind == kind {
			names = append(names, item.Name)
		}
	}
	return names
}
