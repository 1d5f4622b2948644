package main

import (
	"path"
	"strings"
)

// component is a set of commands that one module builds.
type component struct {
	name    string // also its directory below test/lab/software, if it has sources or a go.mod
	version string
	// modules are required at version in a generated go.mod. Without any, the component's
	// directory decides: its own go.mod, or ours.
	modules []string
	// tolerant is set if it builds with our newer dependencies, and so shares their compiled form.
	tolerant bool
	packages []string // each output is named after the last element, unless renamed
	suite    string   // a package whose tests become a program
	rename   map[string]string
	vars     []string // -X
	without  string   // a package that is left out
	tags     string
	cgoTags  string // if set, it is linked statically with C libraries
	// says is a command line of the result that must print version.
	says string
}

// names are the files that a build gives.
func (c component) names() []string {
	var names []string
	for _, pkg := range c.packages {
		name := strings.TrimSuffix(path.Base(pkg), ".go")
		if len(name) == 2 && name[0] == 'v' { // a major version: go build takes the element before it
			name = path.Base(path.Dir(pkg))
		}
		names = append(names, name)
	}
	return names
}

func below(dir string, names ...string) []string {
	var all []string
	for _, name := range names {
		all = append(all, dir+"/"+name)
	}
	return all
}

const kubernetesModule = "k8s.io/kubernetes"

func kubernetesComponent(version string) component {
	c := component{name: "kubernetes", version: version, modules: []string{kubernetesModule}, says: "kubelet --version",
		packages: below(kubernetesModule+"/cmd", "kubeadm", "kubelet", "kubectl", "kube-apiserver",
			"kube-controller-manager", "kube-scheduler", "kube-proxy")}
	minor := strings.Split(version, ".")[1]
	for _, pkg := range []string{"k8s.io/component-base/version", "k8s.io/client-go/pkg/version"} {
		c.vars = append(c.vars, pkg+".gitVersion="+version, pkg+".gitMajor=1", pkg+".gitMinor="+minor, pkg+".gitTreeState=clean")
	}
	return c
}

const etcdModule = "go.etcd.io/etcd/server/v3"

func etcdComponent(version string) component {
	all := []string{etcdModule, "go.etcd.io/etcd/etcdctl/v3", "go.etcd.io/etcd/etcdutl/v3"}
	return component{name: "etcd", version: version, modules: all, packages: all,
		rename: map[string]string{"server": "etcd"}, says: "etcd --version"}
}

func corednsComponent(version string) component {
	return component{name: "coredns", version: version, modules: []string{"github.com/coredns/coredns"}, tolerant: true,
		packages: []string{"main.go"}, rename: map[string]string{"main": "coredns"}, says: "coredns -version"}
}

func containerdComponent(version string) component {
	const module = "github.com/containerd/containerd/v2"
	return component{name: "containerd", version: version, modules: []string{module}, says: "containerd --version",
		packages: below(module+"/cmd", "containerd", "containerd-shim-runc-v2", "ctr"),
		vars:     []string{module + "/version.Version=" + version}}
}

func runcComponent(version string) component {
	module := []string{"github.com/opencontainers/runc"}
	return component{name: "runc", version: version, modules: module, packages: module, says: "runc --version",
		cgoTags: "seccomp,netgo,osusergo,urfave_cli_no_docs"}
}

const pluginsModule = "github.com/containernetworking/plugins"

// cniComponent has the plugins that flannel and containerd call.
func cniComponent(version string) component {
	return component{name: "cni", version: version, modules: []string{pluginsModule}, tolerant: true,
		packages: below(pluginsModule+"/plugins", "ipam/host-local", "main/bridge", "main/loopback", "meta/portmap"),
		vars:     []string{pluginsModule + "/pkg/utils/buildversion.BuildVersion=" + version}}
}

// cniFlannelComponent stands in for flannel-io/cni-plugin, which module proxies do not serve.
// This is the last release of the plugins that had it.
func cniFlannelComponent() component {
	const version = "v0.9.1"
	return component{name: "cni-flannel", version: version, packages: []string{pluginsModule + "/plugins/meta/flannel"},
		vars: []string{pluginsModule + "/pkg/utils/buildversion.BuildVersion=" + version}}
}

func flannelComponent(version string) component {
	const module = "github.com/flannel-io/flannel"
	return component{name: "flannel", version: version, says: "flanneld --version",
		packages: []string{module, module + "/cmd/install_conf"},
		rename:   map[string]string{"flannel": "flanneld", "install_conf": "install-conf"},
		vars:     []string{module + "/pkg/version.Version=" + version},
		without:  module + "/pkg/backend/udp"} // for debugging, and the only one with C in it
}

func kubeRouterComponent(version string) component {
	const module = "github.com/cloudnativelabs/kube-router/v2"
	return component{name: "kube-router", version: version, modules: []string{module}, tolerant: true, says: "kube-router --version",
		packages: []string{module + "/cmd/kube-router"}, vars: []string{module + "/pkg/version.Version=" + version}}
}

func pauseComponent(tag string) component {
	return component{name: "pause", version: tag, packages: []string{"../pause"}, vars: []string{"main.version=" + tag}, says: "pause -v"}
}
