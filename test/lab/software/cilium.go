package main

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/lab"
)

const ciliumModule = "github.com/cilium/cilium"

// ciliumComponent has what the chart's containers run. Envoy is not written in Go, so the lab has none.
func ciliumComponent() component {
	return component{name: "cilium", version: "v" + inventory.DefaultCiliumVersion, modules: []string{ciliumModule},
		tags: "ipam_provider_operator", says: "cilium-agent --version",
		packages: below(ciliumModule, "daemon", "operator", "cilium-dbg", "cilium-health/responder", "plugins/cilium-cni", "tools/mount", "tools/sysctlfix"),
		rename: map[string]string{"daemon": "cilium-agent", "operator": "cilium-operator-generic", "responder": "cilium-health-responder",
			"mount": "cilium-mount", "sysctlfix": "cilium-sysctlfix"},
		vars: []string{ciliumModule + "/pkg/version.ciliumVersion=" + inventory.DefaultCiliumVersion}}
}

//go:embed cilium-agent.sh
var guardedAgent []byte

//go:embed cilium-clang.sh
var cachingCompiler []byte

// publishCilium also publishes the chart of the patch before. Its images have the same programs.
func (w *workshop) publishCilium(ctx context.Context) error {
	b, err := w.build(ctx, ciliumComponent())
	if err != nil {
		return err
	}
	return w.once("cilium", b.key+string(guardedAgent)+string(cachingCompiler)+lab.OlderCilium, func() error {
		var l layers
		agent, operator := w.ciliumAgent(ctx, &l, b), [][]byte{layerOf(tmp), l.of("usr/bin/", b.file("cilium-operator-generic"))}
		for _, version := range []string{lab.OlderCilium, inventory.DefaultCiliumVersion} {
			chart := l.tree(filepath.Join(ciliumSource(ctx, &l, version), "install/kubernetes/cilium"))
			if l.err != nil {
				break
			}
			l.note(w.mirror.CiliumChart(version, chart))
			for name, content := range map[string][][]byte{"cilium": agent, "operator-generic": operator} {
				l.note(w.mirror.Image(mirror.Image{Ref: "quay.io/cilium/" + name + ":v" + version, Layers: content, Zstd: true}, mirror.Architectures{w.arch}))
			}
		}
		return l.err
	})
}

// ciliumAgent returns the layers of the agent's image. The agent compiles its BPF programs when it starts.
func (w *workshop) ciliumAgent(ctx context.Context, l *layers, b built) [][]byte {
	l.sources = ciliumSource(ctx, l, inventory.DefaultCiliumVersion)
	programs := l.tree(filepath.Join(l.sources, "bpf"))
	maps.DeleteFunc(programs, func(name string, _ []byte) bool { return strings.Contains(name, "tests/") })
	return [][]byte{
		w.ciliumRoot(ctx, l),
		mirror.Tar("var/lib/cilium/bpf/", programs),
		l.of("", "images/cilium/init-container.sh", "plugins/cilium-cni/install-plugin.sh", "plugins/cilium-cni/cni-uninstall.sh"),
		l.of("opt/cni/bin/", b.file("cilium-cni")),
		l.of("usr/bin/", below(b.dir, "cilium-agent", "cilium-dbg", "cilium-health-responder", "cilium-mount", "cilium-sysctlfix")...),
		mirror.Tar("usr/local/bin/", mirror.Files{"cilium-agent": guardedAgent, "clang": cachingCompiler}),
	}
}

func (w *workshop) ciliumRoot(ctx context.Context, l *layers) []byte {
	applets, err := output(ctx, "", "/bin/busybox", "--list")
	l.note(err)
	a, err := w.ownApt()
	if l.note(err); err != nil {
		return nil
	}
	debs, err := a.packages(ctx, false, []string{"clang-19", "busybox", "bash", "coreutils", "util-linux", "iproute2", "iptables", "ipset"})
	l.note(err)
	// Compiling for BPF needs no linker, and no library of the host's.
	unused := regexp.MustCompile(`binutils|^libclang1|^lib[a-z]+san[0-9]|linker-tools|^(libc6|libstdc|libgcc|libobjc|linux-libc).*-dev$`)
	var root bytes.Buffer
	l.note(writeRoot(ctx, &root, slices.DeleteFunc(debs, func(d deb) bool { return unused.MatchString(d.name) }), func(seen map[string]bool) map[string]string {
		links := commandLinks(strings.Fields(applets), seen)
		maps.Copy(links, iptablesLinks())
		links["var/run"] = "/run"
		return links
	}))
	return root.Bytes()
}

func ciliumSource(ctx context.Context, l *layers, version string) string {
	var module struct{ Dir string }
	out, err := output(ctx, os.TempDir(), "go", "mod", "download", "-json", ciliumModule+"@v"+version)
	l.note(err)
	l.note(json.Unmarshal([]byte(out), &module))
	return module.Dir
}

// tree returns the files below a directory.
func (l *layers) tree(dir string) mirror.Files {
	files := mirror.Files{}
	l.note(fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files[name] = l.read(filepath.Join(dir, name))
		}
		return err
	}))
	return files
}
