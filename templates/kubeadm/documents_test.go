package kubeadm

import (
	"strings"
	"testing"

	"k8s.io/kubernetes/cmd/kubeadm/app/constants"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func TestGoldens(t *testing.T) {
	c := clusters.Prod()
	lab, fast := clusters.Containers(), clusters.Prod()
	fast.Spec.Failover = inventory.FailoverFast
	documents := []struct {
		name string
		make func() ([]byte, error)
	}{
		{"init-cp-1.yaml", func() ([]byte, error) { return InitDocuments(c, clusters.Host(c, "cp-1"), Init{}) }},
		{"init-cp-1-existing.yaml", func() ([]byte, error) {
			return InitDocuments(c, clusters.Host(c, "cp-1"), Init{EtcdExisting: true})
		}},
		{"init-lab.yaml", func() ([]byte, error) { return InitDocuments(lab, clusters.Host(lab, "cp-1"), Init{}) }},
		{"join-cp-2.yaml", func() ([]byte, error) {
			return JoinDocuments(c, clusters.Host(c, "cp-2"), Join{DiscoveryFile: "/run/ha-install/discovery.conf"})
		}},
		{"join-w-1.yaml", func() ([]byte, error) {
			return JoinDocuments(c, clusters.Host(c, "w-1"), Join{DiscoveryFile: "/run/ha-install/discovery.conf"})
		}},
		{"join-lab-w-1.yaml", func() ([]byte, error) {
			return JoinDocuments(lab, clusters.Host(lab, "w-1"), Join{DiscoveryFile: "/discovery"})
		}},
		{"cluster.yaml", func() ([]byte, error) { return ClusterConfiguration(c, true) }},
		{"cluster-fast.yaml", func() ([]byte, error) { return ClusterConfiguration(fast, true) }},
		{"discovery.yaml", func() ([]byte, error) {
			return DiscoveryKubeconfig(c, "", []byte("CA"), "abcdef.0123456789abcdef")
		}},
	}
	for _, d := range documents {
		t.Run(d.name, func(t *testing.T) {
			got, err := d.make()
			if err != nil {
				t.Fatal(err)
			}
			golden.Check(t, d.name, got)
		})
	}
}

// Validate covers only a plain init, so check the other documents here.
func TestKubeadmAcceptsTheDocuments(t *testing.T) {
	for _, c := range []*inventory.Cluster{clusters.Prod(), clusters.Containers()} {
		for _, o := range []Init{{}, {EtcdExisting: true}, {EtcdExisting: true, InitialCluster: "cp-1=https://198.51.100.21:2380,cp-2=https://198.51.100.22:2380"}} {
			for _, ih := range c.ControlPlanes() {
				if err := validateInit(c, ih, o); err != nil {
					t.Errorf("%+v: %v", o, err)
				}
			}
		}
	}
}

func TestNodesUseTheirInternalAddresses(t *testing.T) {
	c := clusters.Prod()
	for i := range c.Spec.Hosts {
		c.Spec.Hosts[i].Address = "bastion.example.org"
	}
	first, err := InitDocuments(c, clusters.Host(c, "cp-1"), Init{})
	if err != nil {
		t.Fatal(err)
	}
	second, err := JoinDocuments(c, clusters.Host(c, "cp-2"), Join{DiscoveryFile: "/discovery"})
	if err != nil {
		t.Fatal(err)
	}
	for want, in := range map[string][]byte{"198.51.100.21": first, "198.51.100.22": second} {
		for _, line := range []string{"advertiseAddress: " + want + "\n", "- name: node-ip\n    value: " + want + "\n"} {
			if !strings.Contains(string(in), line) {
				t.Errorf("no %q in\n%s", line, in)
			}
		}
	}
}

// The pause image is duplicated for packages that do not link kubeadm.
func TestPauseImageMatchesKubeadm(t *testing.T) {
	if templates.NewestPause != constants.PauseVersion {
		t.Errorf("templates.NewestPause is %s, kubeadm's PauseVersion %s", templates.NewestPause, constants.PauseVersion)
	}
}

// An external balancer asks for all of /readyz, and would cut every client during an election.
func TestFastFailoverKeepsReadinessPatientForExternalBalancers(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Failover, c.Spec.LoadBalancer.Mode = inventory.FailoverFast, inventory.BalancerExternal
	got, err := ClusterConfiguration(c, true)
	if err != nil || strings.Contains(string(got), "etcd-readycheck-timeout") || !strings.Contains(string(got), "election-timeout") {
		t.Errorf("%v\n%s", err, got)
	}
}
