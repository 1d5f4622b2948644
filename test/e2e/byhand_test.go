//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/templates/flannel"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/lab"
)

// handmade is a cluster that is built with kubeadm's documented commands, without ha-install.
type handmade struct {
	from, to  string   // its version, and the one that its repository also has
	balancers []string // the hosts of HAProxy and keepalived
	port      int
	cluster   string             // further lines of the ClusterConfiguration
	kubelet   string             // kubeletExtraArgs, as a YAML list; OWN stands for the host's addresses
	files     map[string]string  // on every master, by path
	families  []inventory.Family // the default is IPv4 alone
}

func (m handmade) lacksIPv4() bool {
	return slices.Equal(m.families, []inventory.Family{inventory.IPv6})
}

// addresses returns those of a host, with the first family's first.
func (m handmade) addresses(name string) []string {
	h, _ := theLab.Host(name)
	return m.inFamilies(h.Address, h.IPv6Address())
}

// inFamilies returns those of two values that the cluster uses.
func (m handmade) inFamilies(ipv4, ipv6 string) []string {
	if m.lacksIPv4() {
		return []string{ipv6}
	}
	return []string{ipv4, ipv6}[:max(1, len(m.families))]
}

func (m handmade) vip() string { return m.inFamilies(theLab.VIP, lab.IPv6VIP)[0] }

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
	m.addressHosts(t)
	var servers strings.Builder
	for _, name := range masters {
		fmt.Fprintf(&servers, "    server %s %s check verify none\n", name, net.JoinHostPort(m.addresses(name)[0], "6443"))
	}
	bind := net.JoinHostPort(m.inFamilies("*", "::")[0], fmt.Sprint(m.port))
	balance := byHandFile(t, "balancer.sh")
	together(t, m.balancers, func(ctx context.Context, host string) error {
		if err := sendSoftware(ctx, b, host, inventory.RoleLoadBalancer); err != nil {
			return err
		}
		_, err := theLab.Exec(ctx, host, "sh", "-c", balance, "balancer.sh", m.vip(), bind, fmt.Sprint(100-slices.Index(m.balancers, host)), servers.String())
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

// addressHosts gives each host one address in each of the cluster's families.
func (m handmade) addressHosts(t *testing.T) {
	t.Helper()
	switch {
	case m.lacksIPv4():
		dropIPv4(t, baseHosts...)
	case len(m.families) > 1:
		addIPv6(t, baseHosts...)
	default:
		return
	}
	for _, host := range baseHosts {
		shell(t, host, "ip address delete "+ipv6Of(host)+":bad/64 dev eth0")
	}
	onEach(t, baseNodes, "echo 'net.ipv6.conf.all.forwarding = 1' >>/etc/sysctl.d/k8s.conf && sysctl --load /etc/sysctl.d/k8s.conf")
}

func (m handmade) runKubeadm(t *testing.T) {
	t.Helper()
	c := clusters.Containers()
	c.Spec.Endpoint = inventory.Endpoint{Host: m.vip(), Port: m.port}
	pods, services := m.inFamilies("10.244.0.0/16", lab.IPv6Pods), m.inFamilies("10.96.0.0/12", lab.IPv6Services)
	if c.Spec.Network.PodCIDR, c.Spec.Network.ServiceCIDR = pods[0], services[0]; len(pods) > 1 {
		c.Spec.Network.IPv6 = inventory.IPv6Networks{PodCIDR: pods[1], ServiceCIDR: services[1]}
	}
	endpoint := c.Spec.Endpoint.Address()
	if m.port == 6443 {
		endpoint = m.vip()
	}
	const run = `printf %s "$1" >/root/kubeadm.yaml && shift && kubeadm "$@" --config /root/kubeadm.yaml`
	kubeadm := func(host, config string, args ...string) {
		own := m.addresses(host)
		config = strings.NewReplacer("VERSION", m.from, "ENDPOINT", endpoint, "ADDRESS", c.Spec.Endpoint.Address(), "CLUSTER\n", m.cluster,
			"KUBELET", strings.ReplaceAll(m.kubelet, "OWN", strings.Join(own, ",")), "OWN", own[0],
			"PODS", strings.Join(pods, ","), "SERVICES", strings.Join(services, ",")).Replace(config)
		if _, err := theLab.Exec(t.Context(), host, append([]string{"sh", "-c", run, "sh", config}, args...)...); err != nil {
			t.Fatal(err)
		}
	}
	// kubeadm asks for its own patch of etcd, and the bundle has ours.
	onEach(t, masters, "ctr -n k8s.io images tag --force "+imagesOf(t, m.from)["etcd"]+
		` "$(kubeadm config images list --kubernetes-version `+m.from+` | grep /etcd:)"`)
	kubeadm("cp-1", byHandFile(t, "init.yaml"), "init", "--upload-certs")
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
