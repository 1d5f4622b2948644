package main

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/provision/software/upstream"
)

// releasedImages are the names under which the programs of lab.Released ask for today's images.
var releasedImages = map[string]string{
	upstream.FlannelImage:       "ghcr.io/flannel-io/flannel:v0.28.10",
	upstream.FlannelPluginImage: "ghcr.io/flannel-io/flannel-cni-plugin:v1.9.1-flannel3",
	upstream.KubeRouterImage:    "docker.io/cloudnativelabs/kube-router:v2.11.1",
}

// publishReleased adds what the programs of lab.Released install. The runtime and etcd are the
// true releases. The pod network and BusyBox are today's, under their earlier names.
func (w *workshop) publishReleased(ctx context.Context) error {
	list := []publication{
		{component: containerdComponent("v2.4.3"), files: w.mirror.Containerd},
		{component: runcComponent("v1.5.3"), files: w.mirror.Runc},
		{component: cniComponent("v1.9.1"), files: w.mirror.CNIPlugins},
		w.etcd("3.7.3-0"),
	}
	for _, p := range w.shared() {
		if len(p.images) > 0 {
			p.images, p.alias = slices.Clone(p.images), " as released"
			p.images[0].Ref = releasedImages[p.images[0].Ref]
			list = append(list, p)
		}
	}
	if err := w.publishEach(ctx, list); err != nil {
		return err
	}
	return w.publishBusyBox(ctx, "registry.k8s.io/e2e-test-images/busybox:1.37.0-2")
}
