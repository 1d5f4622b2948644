package upstream

import (
	"cmp"
	"context"
	"errors"
	"path"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/flannel"
)

// The software that kubeadm does not choose. spec.software.versions overrides the first three.
const (
	Containerd = "v2.4.4"
	Runc       = "v1.6.1" // the one that containerd is tested with
	CNIPlugins = "v1.10.0"

	FlannelImage       = flannel.Image
	FlannelPluginImage = "ghcr.io/flannel-io/flannel-cni-plugin:v1.10.0-flannel1"
	KubeRouterImage    = "docker.io/cloudnativelabs/kube-router:v2.12.1"
)

const (
	binDir    = "/usr/local/bin"
	pluginDir = "/opt/cni/bin"
)

var (
	masters = []inventory.Role{inventory.RoleControlPlane}
	nodes   = []inventory.Role{inventory.RoleControlPlane, inventory.RoleWorker}
)

// catalog lists the parts of a request. It fetches kubeadm, which names the images.
// If that fails, it returns the error with the parts that it knows without kubeadm.
func (f *Fetcher) catalog(ctx context.Context, r Request, arch string) ([]part, error) {
	images, unlisted := f.imagesOf(ctx, r.Kubernetes, arch)
	if unlisted != nil {
		images = componentImages(r.Kubernetes)
	}
	if errors.As(unlisted, new(*signatureError)) { // never run it; its source tells what else to check
		if named, err := f.readConstants(ctx, r.Kubernetes); err == nil {
			images = named
		}
	}
	chosen := f.settings.Versions
	parts := []part{
		f.kubernetes("kubeadm", r.Kubernetes, nodes),
		f.kubernetes("kubelet", r.Kubernetes, nodes),
		f.kubernetes("kubectl", r.Kubernetes, masters),
		f.containerd(tagged(cmp.Or(chosen.Containerd, Containerd))),
		f.runc(tagged(cmp.Or(chosen.Runc, Runc))),
		f.cniPlugins(tagged(cmp.Or(chosen.CNIPlugins, CNIPlugins))),
		f.probe(),
	}
	for _, ref := range images {
		switch name, tag := splitImage(ref); name {
		case "etcd":
			repository := strings.TrimSuffix(ref, ":"+tag)
			tag = EtcdFor(r.Kubernetes, tag)
			version, err := release.ParseEtcd(tag)
			if err != nil {
				return nil, err
			}
			parts = append(parts, f.image(repository+":"+tag, masters), f.etcdTools(version.String()))
			if floor, needed := release.EtcdFloor(version); needed && floor.Minor >= oldestEtcdStep && !r.WithoutEtcdStep {
				parts = append(parts, f.etcdStep(repository, floor))
			}
		case "kube-apiserver", "kube-controller-manager", "kube-scheduler":
			parts = append(parts, f.image(ref, masters))
		default:
			parts = append(parts, f.image(ref, nodes))
		}
	}
	if r.Flannel {
		parts = append(parts, f.image(FlannelImage, nodes), f.flannelPlugin())
	}
	if r.Cilium != "" {
		parts = append(parts, f.cilium(r.Cilium)...)
	}
	if r.NetworkPolicy {
		parts = append(parts, f.kubeRouter())
	}
	for _, d := range r.Distributions {
		parts = append(parts, f.packages(d, r.Packages))
	}
	return parts, unlisted
}

// EtcdFor returns the tag of the etcd for a Kubernetes release whose kubeadm names the tag kubeadms.
// A later patch of Kubernetes may name a newer etcd than ours.
func EtcdFor(kubernetes, kubeadms string) string {
	tag := templates.EtcdTag(kubernetes)
	ours, none := release.ParseEtcd(tag)
	theirs, err := release.ParseEtcd(kubeadms)
	if none != nil || err == nil && theirs.Compare(ours) >= 0 {
		return kubeadms
	}
	return tag
}

// oldestEtcdStep is the first etcd minor that needs an extra image on the way to the next.
// Patches of Kubernetes 1.33 bring an etcd 3.5 that is new enough.
const oldestEtcdStep = 6

// tagged returns a version with its v.
func tagged(version string) string { return "v" + strings.TrimLeft(version, "vV") }

// splitImage returns "etcd" and "3.7.0-0" for "registry.k8s.io/etcd:3.7.0-0".
func splitImage(ref string) (name, tag string) {
	name, tag, _ = strings.Cut(path.Base(ref), ":")
	return name, tag
}

func program(name, version string, roles []inventory.Role, from bundle.Origin) bundle.Item {
	return bundle.Item{Path: "binary/" + name, Kind: bundle.KindBinary, Roles: roles, Version: version,
		Mode: 0o755, Dest: path.Join(binDir, name), Origin: from}
}

func plugin(name, version string, from bundle.Origin) bundle.Item {
	return bundle.Item{Path: "cni-plugin/" + name, Kind: bundle.KindCNIPlugin, Roles: nodes, Version: version,
		Mode: 0o755, Dest: path.Join(pluginDir, name), Origin: from}
}
