package node

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// A cluster may be older than this program, and so may its bundle. A new host gets the versions
// of the run's software. A host in service keeps its own until an upgrade.

// ImageTag returns the tag of the software's image of that name, or "" if there is none.
func (k *Kit) ImageTag(of string) string {
	if k.Bundle == nil {
		return ""
	}
	for _, item := range k.Bundle.For(inventory.RoleControlPlane) {
		for _, image := range item.Images {
			if name, tag, ok := strings.Cut(path.Base(image), ":"); ok && name == of && item.Purpose != bundle.PurposeEtcdStep {
				return tag
			}
		}
	}
	return ""
}

// EtcdTag returns the tag that kubeadm must be told for the software's etcd, or "" if that is kubeadm's own.
func (k *Kit) EtcdTag() string {
	if tag := k.ImageTag("etcd"); templates.IsOwnEtcdTag(k.Cluster.Spec.Kubernetes.Version, tag) {
		return tag
	}
	return ""
}

// etcdTagOf is EtcdTag for one master. A repair must name the image that the master has, because it brings none.
func (k *Kit) etcdTagOf(ctx context.Context, ih inventory.Host) (string, error) {
	isNew := k.Bundle != nil && !k.Facts[ih.Name].Marker.Established
	if isNew || k.Upgrades || k.Cluster.Spec.Software.Source == inventory.SourceInstalled {
		return k.EtcdTag(), nil
	}
	wanted := k.Cluster.Spec.Kubernetes.Version
	for _, record := range []string{layout.SettingsFile, kubehost.InitConfig} {
		documents, err := system.ReadOptional(ctx, k.On(ih.Name), record)
		if err != nil {
			return "", err
		}
		// A damaged record, or one from before an upgrade, says nothing about this release.
		if had, err := kubeadm.EtcdIn(documents); err == nil && had.Kubernetes == wanted {
			return had.Tag, nil
		}
	}
	return k.likelyEtcdTag(), nil
}

// likelyEtcdTag is EtcdTag for a run that may lack the software. It downloads nothing.
func (k *Kit) likelyEtcdTag() string {
	if k.Bundle != nil {
		return k.EtcdTag()
	}
	if b, _ := inputs.OpenBundle(k.Session); b != nil { // a repair does not need it
		defer func() { _ = b.Close() }() // it was only read
		b.Narrow("")                     // all architectures have the same releases
		return (&Kit{Session: k.Session, Bundle: b}).EtcdTag()
	}
	return templates.EtcdTag(k.Cluster.Spec.Kubernetes.Version)
}

// firstWithDropIns is the containerd that began to load conf.d although its configuration does not ask for that.
var firstWithDropIns = release.Version{Major: 2, Minor: 4, Patch: 4}

// shutsOutDropIns reports whether a node's containerd needs declared.NoDropIns.
func (k *Kit) shutsOutDropIns(ctx context.Context, ih inventory.Host) (bool, error) {
	if k.Bundle == nil || !slices.ContainsFunc(k.Bundle.For(ih.Role), loadsDropIns) {
		return false, nil
	}
	if k.Upgrades || !k.Facts[ih.Name].Node {
		return true, nil
	}
	config, err := system.ReadOptional(ctx, k.On(ih.Name), templates.ContainerdConfigPath)
	return len(config) == 0 || declared.HasNoDropIns(config), err
}

func loadsDropIns(item bundle.Item) bool {
	v, err := release.Parse(item.Version)
	return path.Base(item.Dest) == "containerd" && err == nil && v.Compare(firstWithDropIns) >= 0
}
