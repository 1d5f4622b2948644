package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/fake/mirror"
)

// imageFormat is part of every publication's key. Raise it when the same programs give other files.
const imageFormat = "2"

// publication is a component, and what its makers publish of it.
type publication struct {
	component
	files  func(version string, all mirror.Architectures, programs mirror.Files) error
	images []image
	alias  string // tells a second publication of the component from the first
}

// image is a container image with some of a component's programs.
type image struct {
	mirror.Image
	dir      string
	programs []string
	iptables bool // on top of the iptables root
}

// publishAll fills the mirror, and returns the distributions whose packages it has.
func (w *workshop) publishAll(ctx context.Context, versions, distributions []string) (published []*distribution.Distribution, err error) {
	own, err := w.ownApt()
	if err != nil {
		return nil, err
	}
	if w.iptables, err = w.iptablesRoot(ctx, own); err != nil {
		return nil, err
	}
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return w.publishEach(ctx, w.shared()) })
	all.Go(func() (err error) {
		published, err = w.publishPackages(ctx, own, distributions)
		return errors.Join(err, w.publishBusyBox(ctx, upstream.BusyBoxImage))
	})
	all.Go(func() error {
		for _, version := range versions { // one at a time, because releases share components
			if err := w.publishRelease(ctx, version); err != nil {
				return fmt.Errorf("%s: %w", version, err)
			}
		}
		return nil
	})
	err = all.Wait()
	return published, err
}

// shared lists what does not depend on the Kubernetes release.
func (w *workshop) shared() []publication {
	_, flannel, _ := strings.Cut(upstream.FlannelImage, ":")
	_, kubeRouter, _ := strings.Cut(upstream.KubeRouterImage, ":")
	return []publication{
		{component: containerdComponent(upstream.Containerd), files: w.mirror.Containerd},
		{component: runcComponent(upstream.Runc), files: w.mirror.Runc},
		{component: cniComponent(upstream.CNIPlugins), files: w.mirror.CNIPlugins},
		{component: cniFlannelComponent(), images: []image{{Image: mirror.Image{Ref: upstream.FlannelPluginImage}, programs: []string{"flannel"}}}},
		{component: flannelComponent(flannel), images: []image{{
			Image: mirror.Image{Ref: upstream.FlannelImage, Entrypoint: []string{"/opt/bin/flanneld"}, Zstd: true},
			dir:   "opt/bin/", programs: []string{"flanneld", "install-conf"}, iptables: true,
		}}},
		{component: kubeRouterComponent(kubeRouter), images: []image{{
			Image: mirror.Image{Ref: upstream.KubeRouterImage, Entrypoint: []string{"/usr/local/bin/kube-router"}, Zstd: true},
			dir:   "usr/local/bin/", programs: []string{"kube-router"}, iptables: true,
		}}},
	}
}

// publishRelease builds Kubernetes, and then what its kubeadm asks for.
func (w *workshop) publishRelease(ctx context.Context, version string) error {
	kubernetes := publication{component: kubernetesComponent(version), files: w.mirror.Kubernetes}
	b, err := cmp.Or(w.native, w).build(ctx, kubernetes.component)
	if err != nil {
		return err
	}
	refs, err := output(ctx, "", b.file("kubeadm"), "config", "images", "list", "--kubernetes-version", version)
	if err != nil {
		return err
	}
	var list []publication
	for ref := range strings.FieldsSeq(refs) {
		name, tag, _ := strings.Cut(path.Base(ref), ":")
		img := image{Image: mirror.Image{Ref: ref, Entrypoint: []string{"/" + name}, Zstd: name != "pause"}, programs: []string{name}}
		switch name {
		case "etcd":
			list = append(list, w.etcd(upstream.EtcdFor(version, tag)))
			if v, err := release.ParseEtcd(tag); err == nil && v.Minor == 7 && !w.installOnly {
				_, step, _ := strings.Cut(upstream.EtcdStepImage, ":")
				list = append(list, w.etcd(step)) // with its tools, because it is also the etcd of older releases
			}
		case "coredns":
			list = append(list, publication{component: corednsComponent(tag), images: []image{img}})
		case "pause":
			img.User = "65535:65535"
			list = append(list, publication{component: pauseComponent(tag), images: []image{img}})
		default:
			img.dir, img.Entrypoint, img.iptables = "usr/local/bin/", nil, name == "kube-proxy"
			kubernetes.images = append(kubernetes.images, img)
		}
	}
	return w.publishEach(ctx, append(list, kubernetes))
}

func (w *workshop) etcd(tag string) publication {
	version, _, _ := strings.Cut(tag, "-")
	return publication{component: etcdComponent("v" + version), files: w.mirror.Etcd, images: []image{{
		Image: mirror.Image{Ref: "registry.k8s.io/etcd:" + tag}, dir: "usr/local/bin/", programs: []string{"etcd", "etcdctl", "etcdutl"},
	}}}
}

func (w *workshop) publishEach(ctx context.Context, list []publication) error {
	all, ctx := errgroup.WithContext(ctx)
	for _, p := range list {
		all.Go(func() error {
			b, err := w.build(ctx, p.component)
			if err != nil {
				return err
			}
			return w.once(p.name+" "+p.version+p.alias, fmt.Sprint(b.key, p.images, w.iptables), func() error { return w.publish(p, b) })
		})
	}
	return all.Wait()
}

func (w *workshop) publish(p publication, b built) error {
	entries, err := os.ReadDir(b.dir)
	if err != nil {
		return err
	}
	programs := mirror.Files{}
	for _, entry := range entries {
		if programs[entry.Name()], err = os.ReadFile(b.file(entry.Name())); err != nil {
			return err
		}
	}
	for _, img := range p.images {
		base, files := layerOf(tmp), mirror.Files{}
		for _, name := range img.programs {
			files[name] = programs[name]
		}
		if img.iptables {
			if base, err = os.ReadFile(w.iptables); err != nil {
				return err
			}
		}
		img.Layers = [][]byte{base, mirror.Tar(img.dir, files)}
		if err := w.mirror.Image(img.Image, mirror.Architectures{w.arch}); err != nil {
			return err
		}
	}
	if p.files == nil {
		return nil
	}
	return p.files(p.version, mirror.Architectures{w.arch}, programs)
}

// once publishes name unless it is there with the same key. Upstream never replaces a release,
// but we do, so ha-install must forget what it has seen under that name.
func (w *workshop) once(name, key string, publish func() error) error {
	stamp, want := filepath.Join(w.cache, "mirror", "published", name), fmt.Sprintf("%x", sha256.Sum256([]byte(imageFormat+key)))
	had, err := os.ReadFile(stamp)
	if string(had) == want {
		return nil
	}
	if err == nil {
		dir, err := upstream.CacheDir()
		if err == nil {
			err = os.RemoveAll(filepath.Join(dir, "lists"))
		}
		if err != nil {
			return err
		}
	}
	w.say("publish %s", name)
	if err := publish(); err != nil {
		return fmt.Errorf("publish %s: %w", name, err)
	}
	return os.WriteFile(stamp, []byte(want), 0o644)
}
