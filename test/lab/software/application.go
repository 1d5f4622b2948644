package main

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"github.com/ha-install/ha-install/test/fake/mirror"
)

func metalLBComponent() component {
	const module = "go.universe.tf/metallb"
	return component{name: "metallb", version: "v0.16.2", modules: []string{module}, tolerant: true, packages: below(module, "controller", "speaker")}
}

const (
	gatewayAPI = "sigs.k8s.io/gateway-api@v1.6.3"
	// traefikRelease comes from conda-forge, because its Go module does not build alone.
	traefikRelease = "3.7.1"
)

// publishApplication fills dir with what cmd/docs/application downloads.
func (w *workshop) publishApplication(ctx context.Context, dir string) error {
	metalLB, provisioner := metalLBComponent(), provisionerComponent()
	var l layers
	shell := w.shellRoot(ctx, &l, "busybox", "bash")
	images := []mirror.Image{
		{Ref: "docker.io/library/traefik:v3.7", Layers: [][]byte{shell, l.of("usr/bin/", w.traefik(ctx, &l))}, Entrypoint: []string{"/usr/bin/traefik"}},
		{Ref: "docker.io/rancher/local-path-provisioner:" + provisioner.version, Layers: [][]byte{l.of("usr/bin/", w.program(ctx, &l, provisioner, provisioner.name))}},
		{Ref: "docker.io/library/busybox:latest", Layers: [][]byte{shell}, Cmd: []string{"sh"}},
		{Ref: "docker.io/library/busybox:1.37", Layers: [][]byte{shell}, Cmd: []string{"sh"}},
	}
	for _, name := range metalLB.names() {
		images = append(images, mirror.Image{
			Ref: "quay.io/metallb/" + name + ":" + metalLB.version, Layers: [][]byte{l.of("usr/bin/", w.program(ctx, &l, metalLB, name))}, Entrypoint: []string{"/usr/bin/" + name},
		})
	}
	manifests := map[string][]byte{
		"local-path-storage.yaml": w.moduleFile(ctx, &l, provisioner, "deploy/local-path-storage.yaml"),
		"metallb-native.yaml":     w.moduleFile(ctx, &l, metalLB, "config/manifests/metallb-native.yaml"),
		"standard-install.yaml":   gatewayDefinitions(ctx, &l),
	}
	if l.err != nil {
		return l.err
	}
	return w.publishAddons(dir, images, manifests)
}

// traefik returns the path of the program.
func (w *workshop) traefik(ctx context.Context, l *layers) string {
	prefix := filepath.Join(w.cache, "traefik-"+traefikRelease)
	program := filepath.Join(prefix, "bin", "traefik")
	if _, err := os.Stat(program); err != nil {
		_, err = output(ctx, "", "micromamba", "create", "-q", "-y", "-p", prefix, "-c", "conda-forge", "traefik="+traefikRelease)
		l.note(err)
	}
	return program
}

// gatewayDefinitions joins the files of the standard channel, as its release does.
func gatewayDefinitions(ctx context.Context, l *layers) (all []byte) {
	said, err := output(ctx, os.TempDir(), "go", "mod", "download", "-json", gatewayAPI)
	var module struct{ Dir string }
	l.note(cmp.Or(err, json.Unmarshal([]byte(said), &module)))
	files, err := filepath.Glob(filepath.Join(module.Dir, "config/crd/standard/*.yaml"))
	l.note(err)
	for _, file := range files {
		all = slices.Concat(all, []byte("\n---\n"), l.read(file))
	}
	return all
}
