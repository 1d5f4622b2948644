//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/templates/flannel"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/lab"
)

// handmade is a cluster that is built with kubeadm's documented commands, without ha-install.
type handmade struct {
	from, to  string   // its version, and the one that its repository also has
	balancers []string // the hosts of HAProxy and keepalived
	port      int
	cluster   string            // further lines of the ClusterConfiguration
	kubelet   string            // kubeletExtraArgs, as a YAML list
	files     map[string]string // on every master, by path
}

func byHandFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile("testdata/byhand/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func (m handmade) build(t *testing.T) {
	t.Helper()
	recreate(t, baseHosts...)
	b, err := bundle.Open(theLab.Bundle(m.from))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	repository := servePackages(t, m.from, m.to) + minorPath(m.from)
	prepare := byHandFile(t, "node.sh")
	together(t, baseNodes, func(ctx context.Context, node string) error {
		if err := sendSoftware(ctx, b, node, inventory.RoleControlPlane); err != nil {
			return err
		}
		_, err := theLab.Exec(ctx, node, "sh", "-c", prepare, "node.sh", repository, pauseOf(b))
		return err
	})
	balance := byHandFile(t, "balancer.sh")
	together(t, m.balancers, func(ctx context.Context, host string) error {
		if err := sendSoftware(ctx, b, host, inventory.RoleLoadBalancer); err != nil {
			return err
		}
		_, err := theLab.Exec(ctx, host, "sh", "-c", balance, "balancer.sh", theLab.VIP, fmt.Sprint(m.port), fmt.Sprint(100-slices.Index(m.balancers, host)))
		return err
	})
	for _, host := range masters {
		for file, content := range m.files {
			if err := theLab.Send(t.Context(), host, file, strings.NewReader(content)); err != nil {
				t.Fatal(err)
			}
		}
	}
	m.runKubeadm(t)
}

func (m handmade) runKubeadm(t *testing.T) {
	t.Helper()
	endpoint := theLab.VIP
	if m.port != 6443 {
		endpoint += fmt.Sprint(":", m.port)
	}
	fill := strings.NewReplacer("VERSION", m.from, "ENDPOINT", endpoint, "ADDRESS", fmt.Sprint(theLab.VIP, ":", m.port), "CLUSTER\n", m.cluster, "KUBELET", m.kubelet)
	const run = `printf %s "$1" >/root/kubeadm.yaml && shift && kubeadm "$@" --config /root/kubeadm.yaml`
	kubeadm := func(host, config string, args ...string) {
		if _, err := theLab.Exec(t.Context(), host, append([]string{"sh", "-c", run, "sh", fill.Replace(config)}, args...)...); err != nil {
			t.Fatal(err)
		}
	}
	kubeadm("cp-1", byHandFile(t, "init.yaml"), "init", "--upload-certs")
	c := clusters.Containers()
	c.Spec.Endpoint = inventory.Endpoint{Host: theLab.VIP, Port: m.port}
	network, err := flannel.Manifests(c)
	if err != nil {
		t.Fatal(err)
	}
	applyManifest(t, "flannel", string(network))
	join := byHandFile(t, "join.yaml")
	worker, _, _ := strings.Cut(join, "controlPlane:")
	kubeadm("w-1", worker, "join")
	for _, host := range masters[1:] {
		kubeadm(host, join, "join")
	}
	kubectl(t, "-n", "kube-system", "rollout", "status", "deployment/coredns", "--timeout=55s")
}

func pauseOf(b *bundle.Bundle) string {
	images := b.Images(inventory.RoleWorker)
	return images[slices.IndexFunc(images, func(image string) bool { return strings.Contains(image, "/pause:") })]
}

// sendSoftware gives a host what it would download: system packages, images, and the programs that are in no package.
func sendSoftware(ctx context.Context, b *bundle.Bundle, host string, role inventory.Role) error {
	for _, item := range append(b.For(role), b.Packages(b.Manifest().Distributions()[0], role)...) {
		name := path.Base(item.Path)
		to := "/root/software/" + name
		if item.Dest != "" {
			to = item.Dest
		}
		if item.Dest != "" && (strings.HasPrefix(name, "kube") || strings.HasPrefix(name, "etcd")) || item.Purpose == bundle.PurposeEtcdStep {
			continue
		}
		if err := theLab.Send(ctx, host, to, b.Reader(item)); err != nil {
			return err
		}
	}
	return nil
}

func minorPath(version string) string {
	return "/core:/stable:/" + version[:strings.LastIndex(version, ".")] + "/deb/"
}

// servePackages serves each version's programs as apt repositories, laid out like pkgs.k8s.io.
func servePackages(t *testing.T, versions ...string) string {
	t.Helper()
	root := t.TempDir()
	for _, version := range versions {
		b, err := bundle.Open(theLab.Bundle(version))
		if err != nil {
			t.Fatal(err)
		}
		programs := t.TempDir()
		for _, item := range b.For(inventory.RoleControlPlane) {
			if name := path.Base(item.Dest); strings.HasPrefix(name, "kube") {
				content, err := io.ReadAll(b.Reader(item))
				if err == nil {
					err = os.WriteFile(filepath.Join(programs, name), content, 0o755)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
		}
		b.Close()
		if _, err := lab.Run(t.Context(), "sh", "testdata/byhand/packages.sh", programs, version[1:], root+minorPath(version)); err != nil {
			t.Fatal(err)
		}
	}
	return serveToHosts(t, http.FileServer(http.Dir(root)))
}
