package main

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/mirror"
)

// conformanceComponent is Kubernetes' own test suite, its runner, and the programs in its images.
func conformanceComponent(version string) component {
	c := kubernetesComponent(version)
	c.name, c.says, c.suite = "conformance", "e2e.test --version", kubernetesModule+"/test/e2e"
	c.packages = append(below(kubernetesModule, "cmd/kubectl", "test/images/agnhost", "test/images/nonewprivs"),
		"github.com/onsi/ginkgo/v2/ginkgo", "k8s.io/sample-apiserver")
	return c
}

// toolPackages are what the suite's commands call inside agnhost. Upstream's image has Alpine's.
var toolPackages = []string{"busybox", "bash", "bind9-dnsutils", "curl", "iproute2", "libc-bin", "netcat-openbsd", "socat"}

// publishConformance fills dir with the suite's programs, and a mirror of its images.
func (w *workshop) publishConformance(ctx context.Context, version, dir string) error {
	b, err := w.build(ctx, conformanceComponent(version))
	if err != nil {
		return err
	}
	refs, err := output(ctx, "", b.file("e2e.test"), "--list-images")
	if err != nil {
		return err
	}
	images, err := w.suiteImages(ctx, b, strings.Fields(refs))
	if err != nil {
		return err
	}
	if err := w.publishImages(dir, images); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(dir, "bin")); err != nil {
		return err
	}
	return os.Symlink(b.dir, filepath.Join(dir, "bin"))
}

// publishImages puts images into a mirror of their own below dir, which hosts pull from.
func (w *workshop) publishImages(dir string, images []mirror.Image) error {
	m, err := mirror.Open(filepath.Join(dir, "mirror"))
	if err != nil {
		return err
	}
	for _, img := range images {
		key := sha256.New()
		for _, layer := range img.Layers {
			key.Write(layer)
		}
		fmt.Fprintln(key, dir, img.Entrypoint, img.Cmd, img.User)
		img.Zstd = true
		if err := w.once(filepath.Base(dir)+" "+path.Base(img.Ref), string(key.Sum(nil)), func() error { return m.Image(img, mirror.Architectures{w.arch}) }); err != nil {
			return err
		}
	}
	return nil
}

// suiteImages returns stand-ins for those of refs that conformance tests start.
func (w *workshop) suiteImages(ctx context.Context, b built, refs []string) ([]mirror.Image, error) {
	sources, err := output(ctx, os.TempDir(), "go", "list", "-m", "-f", "{{.Dir}}", kubernetesModule+"@"+b.version)
	if err != nil {
		return nil, err
	}
	l := layers{sources: filepath.Join(strings.TrimSpace(sources), "test", "images")}
	shell, tools, users := w.shellRoot(ctx, &l, "busybox", "bash"), w.shellRoot(ctx, &l, toolPackages...), mirror.Tar("etc/", accounts)
	agnhost := [][]byte{tools, users, l.of("", b.file("agnhost"), "agnhost/porter/localhost.crt", "agnhost/porter/localhost.key"),
		layerOf(link("agnhost-2", "agnhost"), tar.Header{Typeflag: tar.TypeDir, Name: "uploads/", Mode: 0o755})}
	serving := func(command string, more ...[]byte) mirror.Image {
		return mirror.Image{Layers: slices.Concat(agnhost, more), Entrypoint: []string{"/agnhost"}, Cmd: []string{command}}
	}
	var images []mirror.Image
	for _, ref := range slices.Sorted(slices.Values(refs)) {
		var img mirror.Image
		switch name, tag, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(ref, "registry.k8s.io/"), "e2e-test-images/"), ":"); name {
		case "agnhost":
			img = serving("pause", mirror.Tar("", mirror.Files{"version": []byte(tag)})) // two releases need two digests
		case "kitten", "nautilus": // the test of image volumes looks for that name
			img = serving("test-webserver", l.of("", name+"/html/data.json", name+"/html/"+name+".jpg"),
				mirror.Tar("etc/", mirror.Files{"os-release": []byte(`NAME="stand-in for Alpine Linux"`)}))
		case "nginx":
			img = mirror.Image{Layers: slices.Concat(agnhost, [][]byte{mirror.Tar("", mirror.Files{"version": []byte(tag)})}), Cmd: []string{"/agnhost", "test-webserver"}}
		case "busybox": // tests want BusyBox's messages from /bin/sh, and from sh what 1.35 drops: variables with a dash
			img = mirror.Image{Layers: [][]byte{shell, users, layerOf(link("usr/local/bin/sh", "/bin/bash"))}, Cmd: []string{"sh"}}
		case "nonewprivs":
			img = mirror.Image{Layers: [][]byte{l.setuid(b.file(name))}, Cmd: []string{"/" + name}}
		case "nonroot":
			img = mirror.Image{Layers: [][]byte{shell, users}, Cmd: []string{"sh"}, User: "1234"}
		case "glibc-dns-testing":
			img = mirror.Image{Layers: [][]byte{tools, users}, Cmd: []string{"bash"}}
		case "sample-apiserver":
			img = mirror.Image{Layers: [][]byte{shell, l.of("", b.file(name))}, Entrypoint: []string{"/" + name}}
		case "etcd":
			img = mirror.Image{Layers: [][]byte{shell, l.of("usr/local/bin/", w.program(ctx, &l, w.etcd(templates.EtcdTag(b.version)).component, name))}}
		case "pause":
			img = mirror.Image{Layers: [][]byte{l.of("", w.program(ctx, &l, pauseComponent(tag), name))}, Entrypoint: []string{"/pause"}, User: "65535:65535"}
		default:
			continue
		}
		img.Ref = ref
		images = append(images, img)
	}
	return images, l.err
}

// layers makes image layers, and keeps the first error.
type layers struct {
	sources string // test/images of Kubernetes
	err     error
}

func (l *layers) note(err error) {
	if l.err == nil {
		l.err = err
	}
}

// of returns a layer with the files in dir. Relative paths start at the sources.
func (l *layers) of(dir string, paths ...string) []byte {
	files := mirror.Files{}
	for _, file := range paths {
		if !filepath.IsAbs(file) {
			file = filepath.Join(l.sources, file)
		}
		files[filepath.Base(file)] = l.read(file)
	}
	return mirror.Tar(dir, files)
}

func (l *layers) read(file string) []byte {
	content, err := os.ReadFile(file)
	l.note(err)
	return content
}

// setuid returns a layer with one program that runs as root.
func (l *layers) setuid(file string) []byte {
	program, err := os.ReadFile(file)
	l.note(err)
	var layer bytes.Buffer
	t := tar.NewWriter(&layer)
	l.note(t.WriteHeader(&tar.Header{Name: filepath.Base(file), Mode: 0o4755, Size: int64(len(program))}))
	_, err = t.Write(program)
	l.note(errors.Join(err, t.Close()))
	return layer.Bytes()
}

func (w *workshop) program(ctx context.Context, l *layers, c component, name string) string {
	b, err := w.build(ctx, c)
	l.note(err)
	return b.file(name)
}

// accounts has the user and groups that the suite expects in agnhost.
var accounts = mirror.Files{
	"passwd": []byte("root:x:0:0:root:/root:/bin/sh\nuser-defined-in-image:x:1000:1000::/home:/bin/sh\nnobody:x:65534:65534::/home:/bin/false\n"),
	"group":  []byte("root:x:0:\nuser-defined-in-image:x:1000:\ngroup-defined-in-image:x:50000:user-defined-in-image\nnogroup:x:65534:\n"),
}

// shellRoot returns a root of packages, in which BusyBox supplies every command that they lack.
// It is not the static BusyBox: that one's shell prefers its own nc to OpenBSD's.
func (w *workshop) shellRoot(ctx context.Context, l *layers, packages ...string) []byte {
	applets, err := output(ctx, "", "/bin/busybox", "--list")
	l.note(err)
	a, err := w.ownApt()
	if l.note(err); err != nil {
		return nil
	}
	debs, err := a.packages(ctx, false, packages)
	l.note(err)
	var root bytes.Buffer
	l.note(writeRoot(ctx, &root, debs, func(seen map[string]bool) map[string]string { return commandLinks(strings.Fields(applets), seen) }))
	return root.Bytes()
}

// commandLinks returns the links that put every command into /bin, given the files of a root.
func commandLinks(applets []string, seen map[string]bool) map[string]string {
	find := func(names ...string) string {
		for _, name := range names {
			for _, dir := range []string{"bin/", "usr/bin/", "sbin/", "usr/sbin/"} {
				if seen[dir+name] {
					return "/" + dir + name
				}
			}
		}
		return ""
	}
	links := map[string]string{}
	for _, name := range append(applets, "bash") {
		if !seen["bin/"+name] {
			links["bin/"+name] = find(name, name+".openbsd", "busybox")
		}
	}
	return links
}
