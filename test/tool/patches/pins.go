package main

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/templates"
)

// pin is a release that this repository has chosen.
type pin struct {
	name        string // a Go module, or an image's repository
	version     string
	image       bool
	withinMinor bool // another minor does not replace it
}

func imagePin(ref string) pin {
	repository, tag, _ := strings.Cut(ref, ":")
	return pin{name: repository, version: tag, image: true}
}

// productPins are those that clusters get. Cilium's chart and operator have the version of its agent.
func productPins() []pin {
	pins := []pin{
		{name: "github.com/containerd/containerd/v2", version: upstream.Containerd},
		{name: "github.com/opencontainers/runc", version: upstream.Runc},
		{name: "github.com/containernetworking/plugins", version: upstream.CNIPlugins},
		imagePin(upstream.FlannelImage), imagePin(upstream.FlannelPluginImage), imagePin(upstream.KubeRouterImage), imagePin(upstream.BusyBoxImage),
		imagePin("quay.io/cilium/cilium:v" + inventory.DefaultCiliumVersion),
	}
	etcds := []string{upstream.EtcdStepImage}
	for minor := range inventory.NewestTestedMinor() + 1 {
		if tag := templates.EtcdTag(fmt.Sprintf("v1.%d.0", minor)); tag != "" {
			etcds = append(etcds, "registry.k8s.io/etcd:"+tag)
		}
	}
	slices.Sort(etcds)
	for _, ref := range slices.Compact(etcds) {
		etcd := imagePin(ref)
		etcd.withinMinor = true // Kubernetes decides the minor
		pins = append(pins, etcd)
	}
	return pins
}

// toolFiles name the tools that the Makefile and its scripts install, outside any go.mod.
var toolFiles = []string{"Makefile", "test/deps.sh", "test/lint.sh", "test/tool/release/pack.go"}

var (
	installed = regexp.MustCompile(`([a-z][\w./-]+?)/cmd/[\w-]+@(v\d[\w.-]*)`) // MODULE/cmd/NAME@VERSION
	needed    = regexp.MustCompile(`(?m)^\s*need \S+ (\d\S*) (\S+?)/cmd/\S+$`) // need NAME VERSION MODULE/cmd/NAME
)

func allPins(root fs.FS) ([]pin, error) {
	pins := productPins()
	for _, file := range toolFiles {
		text, err := fs.ReadFile(root, file)
		if err != nil {
			return nil, err
		}
		for _, m := range installed.FindAllStringSubmatch(string(text), -1) {
			pins = append(pins, pin{name: m[1], version: m[2]})
		}
		for _, m := range needed.FindAllStringSubmatch(string(text), -1) {
			pins = append(pins, pin{name: m[2], version: "v" + m[1]})
		}
	}
	return pins, nil
}
