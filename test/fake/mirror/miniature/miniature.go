// Package miniature is a complete mirror of tiny files, for tests that install nothing.
package miniature

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/fake/mirror"
)

// Version is a patch that no table of the product knows, and so are its tags of CoreDNS and pause.
const Version = "v1.38.99"

// Both are the architectures that the mirror has.
var Both = mirror.Architectures{"amd64", "arm64"}

var images = []string{
	"registry.k8s.io/kube-apiserver:" + Version, "registry.k8s.io/kube-controller-manager:" + Version,
	"registry.k8s.io/kube-scheduler:" + Version, "registry.k8s.io/kube-proxy:" + Version,
	"registry.k8s.io/coredns/coredns:v1.14.99", "registry.k8s.io/pause:3.10.99", "registry.k8s.io/etcd:3.7.0-0",
}

// Programs returns files that hold their own names.
func Programs(names ...string) mirror.Files {
	files := mirror.Files{}
	for _, name := range names {
		files[name] = []byte("the program " + name)
	}
	return files
}

// New publishes Version with packages for Debian 12.
func New(t *testing.T) *mirror.Mirror {
	t.Helper()
	m, err := mirror.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	kubernetes := Programs("kubelet", "kubectl")
	kubernetes["kubeadm"] = fmt.Appendf(nil, "#!/bin/sh\nif [ $1 = version ]; then echo %s; else echo %s; fi\n", Version, strings.Join(images, " "))
	err = errors.Join(
		m.Kubernetes(Version, Both, kubernetes),
		m.Containerd(upstream.Containerd, Both, Programs("containerd", "containerd-shim-runc-v2", "ctr", "containerd-stress")),
		m.Runc(upstream.Runc, Both, Programs("runc")),
		m.CNIPlugins(upstream.CNIPlugins, Both, Programs("bridge", "host-local", "loopback", "portmap", "vlan")),
		m.Etcd("v3.7.5", Both, Programs("etcd", "etcdctl", "etcdutl")),
		m.Put("raw.githubusercontent.com/kubernetes/kubernetes/"+Version+"/cmd/kubeadm/app/constants", mirror.Files{
			"constants.go": []byte("\tDefaultEtcdVersion = \"3.7.0-0\"\n\tCoreDNSVersion = \"v1.14.99\"\n\tPauseVersion = \"3.10.99\"\n"),
		}),
		Packages(m, distribution.All()[0], ""),
	)
	for _, ref := range slices.Concat(images, []string{"registry.k8s.io/etcd:3.6.8-0", upstream.EtcdStepImage, "registry.k8s.io/etcd:3.7.5-0",
		upstream.BusyBoxImage, upstream.FlannelImage, upstream.FlannelPluginImage, upstream.KubeRouterImage}) {
		err = errors.Join(err, m.Image(mirror.Image{Ref: ref, Layers: [][]byte{mirror.Tar("", mirror.Files{"flannel": []byte(ref)})}}, Both))
	}
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// Packages publishes a distribution of Debian's family. An archive other than "" replaces its own.
func Packages(m *mirror.Mirror, d *distribution.Distribution, archive string) (err error) {
	index, pool := "", mirror.Files{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(d.Family.BareHost, d.Family.NodePackages, d.Family.BalancerPackages, []string{"open-iscsi", "libisns0"})))) {
		file, content := "pool/main/"+name+"_1_all.deb", []byte("the package "+name)
		pool[file] = content
		index += fmt.Sprintf("Package: %s\nVersion: 1\nArchitecture: all\nFilename: %s\nSize: %d\nSHA256: %x\n", name, file, len(content), sha256.Sum256(content))
		if name == "apt" {
			index += "Essential: yes\n"
		}
		if name == "open-iscsi" {
			index += "Depends: libisns0, kmod\n"
		}
		index += "\n"
	}
	for _, suite := range d.Repositories("amd64") {
		err = errors.Join(err, m.Suite(cmp.Or(archive, suite.URL), suite.Suite, Both, index, pool))
		index, pool = "", nil
	}
	return err
}

// Serve serves handler, and points the environment to it, to m's keys and to an empty cache.
func Serve(t *testing.T, m *mirror.Mirror, handler http.Handler) *httptest.Server {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	t.Setenv(upstream.EnvMirrorFiles, server.URL+"/files")
	t.Setenv(upstream.EnvMirrorImages, server.URL)
	t.Setenv(upstream.EnvTrust, m.Trust())
	t.Setenv(upstream.EnvCache, t.TempDir())
	return server
}
