package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/lab"
)

// operatorComponent is CloudNativePG, which runs the lab's database.
func operatorComponent() component {
	const module = "github.com/cloudnative-pg/cloudnative-pg"
	return component{name: "cloudnative-pg", version: "v1.30.2", modules: []string{module}, tolerant: true, packages: []string{module + "/cmd/manager"}}
}

// provisionerComponent gives the database its volumes, as directories on the nodes.
func provisionerComponent() component {
	module := []string{"github.com/rancher/local-path-provisioner"}
	return component{name: "local-path-provisioner", version: "v0.0.37", modules: module, tolerant: true, packages: module}
}

// publishTenants fills dir with the manifests of the lab's tenants, and a mirror of their images.
func (w *workshop) publishTenants(ctx context.Context, dir string) error {
	operator, provisioner := operatorComponent(), provisionerComponent()
	var l layers
	manager, shell := w.program(ctx, &l, operator, "manager"), w.shellRoot(ctx, &l, "busybox", "bash")
	postgres, release := w.postgresRoot(ctx, &l)
	version := strings.TrimPrefix(operator.version, "v")
	images := []mirror.Image{
		{Ref: "ghcr.io/cloudnative-pg/cloudnative-pg:" + version, User: "65532:65532", Layers: [][]byte{
			mirror.Tar("operator/", mirror.Files{"manager_" + w.arch: l.read(manager)}), layerOf(link("manager", "operator/manager_"+w.arch)),
		}},
		{Ref: "ghcr.io/cloudnative-pg/postgresql:" + release, User: "26", Layers: [][]byte{postgres, mirror.Tar("etc/", postgresAccounts)}},
		{Ref: "docker.io/rancher/local-path-provisioner:" + provisioner.version, Layers: [][]byte{l.of("usr/bin/", w.program(ctx, &l, provisioner, provisioner.name))}},
		{Ref: "docker.io/library/busybox:latest", Layers: [][]byte{shell}, Cmd: []string{"sh"}},
	}
	manifests := map[string][]byte{
		lab.TenantOperator: bytes.ReplaceAll(w.moduleFile(ctx, &l, operator, "releases/cnpg-"+version+".yaml"),
			[]byte("imagePullPolicy: Always"), []byte("imagePullPolicy: IfNotPresent")),
		lab.TenantStorage:  w.moduleFile(ctx, &l, provisioner, "deploy/local-path-storage.yaml"),
		lab.TenantDatabase: bytes.ReplaceAll(l.read(filepath.Join(w.root, "test/lab/software/database.yaml")), []byte("POSTGRES_IMAGE"), []byte(images[1].Ref)),
	}
	if l.err != nil {
		return l.err
	}
	return w.publishAddons(dir, images, manifests)
}

// publishAddons writes manifests into dir, and images into its mirror.
func (w *workshop) publishAddons(dir string, images []mirror.Image, manifests map[string][]byte) error {
	if err := w.publishImages(dir, images); err != nil {
		return err
	}
	for name, manifest := range manifests {
		if err := os.WriteFile(filepath.Join(dir, name), manifest, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// moduleFile returns a file from the source of a component that was built.
func (w *workshop) moduleFile(ctx context.Context, l *layers, c component, name string) []byte {
	dir, err := output(ctx, os.TempDir(), "go", "list", "-m", "-f", "{{.Dir}}", c.modules[0]+"@"+c.version)
	l.note(err)
	return l.read(filepath.Join(strings.TrimSpace(dir), name))
}

// postgresAccounts has the user that CloudNativePG runs PostgreSQL as.
var postgresAccounts = mirror.Files{
	"passwd": []byte("root:x:0:0:root:/root:/bin/sh\npostgres:x:26:26::/var/lib/postgresql:/bin/sh\n"),
	"group":  []byte("root:x:0:\npostgres:x:26:\n"),
}

// postgresRoot returns a root with this distribution's PostgreSQL, and its release, such as 15.20.
func (w *workshop) postgresRoot(ctx context.Context, l *layers) (layer []byte, release string) {
	applets, err := output(ctx, "", "/bin/busybox", "--list")
	l.note(err)
	a, err := w.ownApt()
	if l.note(err); err != nil {
		return nil, ""
	}
	debs, err := a.packages(ctx, false, []string{"postgresql", "busybox", "bash", "libc-bin"})
	l.note(err)
	// The query compiler and Debian's wrappers are two thirds of the size, and never run.
	debs = slices.DeleteFunc(debs, func(d deb) bool {
		return slices.ContainsFunc([]string{"libllvm", "libz3", "perl", "libperl"}, func(prefix string) bool { return strings.HasPrefix(d.name, prefix) })
	})
	server := slices.IndexFunc(debs, func(d deb) bool { return strings.HasPrefix(d.name, "postgresql-1") })
	if server < 0 {
		l.note(fmt.Errorf("none of the %d packages that postgresql needs is its server", len(debs)))
		return nil, ""
	}
	release, _, _ = strings.Cut(debs[server].version, "-")
	var root bytes.Buffer
	l.note(writeRoot(ctx, &root, debs, func(seen map[string]bool) map[string]string {
		links := commandLinks(strings.Fields(applets), seen)
		links["usr/local/bin"] = "/usr/lib/postgresql/" + strings.TrimPrefix(debs[server].name, "postgresql-") + "/bin"
		return links
	}))
	return root.Bytes(), release
}
