package kubeconfig

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestPeopleReachTheMastersWithoutALocalBalancer(t *testing.T) {
	const given = "https://the.endpoint"
	local := func(name string) *inventory.Cluster {
		c := clusters.BalancedLocally(clusters.Prod())
		c.Spec.LoadBalancer.DNSName = name
		c.Spec.Hosts = []inventory.Host{
			{Name: "cp-1", Address: "127.0.0.1", InternalAddress: "192.0.2.1", Role: inventory.RoleControlPlane}, // a forwarded port
			{Name: "cp-2", Address: "two.example.com", InternalAddress: "192.0.2.2", Role: inventory.RoleControlPlane},
			{Name: "w-1", Address: "192.0.2.3", InternalAddress: "192.0.2.3", Role: inventory.RoleWorker},
		}
		return c
	}
	with := func(current string) map[string]string {
		return map[string]string{"jane@prod": current, "jane@prod-cp-1": "https://192.0.2.1:6443", "jane@prod-cp-2": "https://two.example.com:6443"}
	}
	for _, row := range []struct {
		name string
		c    *inventory.Cluster
		want map[string]string // servers by context
	}{
		{"a VIP stays", clusters.Prod(), map[string]string{"jane@prod": given}},
		{"the master that answered", local(""), with("https://two.example.com:6443")},
		{"the name of all masters", local("k8s.example.com"), with("https://k8s.example.com:6443")},
	} {
		config := clientcmdapi.NewConfig()
		config.Clusters["prod"] = &clientcmdapi.Cluster{Server: given, CertificateAuthorityData: []byte("CA")}
		config.Contexts["jane@prod"], config.CurrentContext = &clientcmdapi.Context{Cluster: "prod", AuthInfo: "jane"}, "jane@prod"
		leadToMasters(config, row.c, row.c.ControlPlanes()[1])
		got := map[string]string{}
		for name, context := range config.Contexts {
			cluster := config.Clusters[context.Cluster]
			if got[name] = cluster.Server; context.AuthInfo != "jane" || string(cluster.CertificateAuthorityData) != "CA" {
				t.Errorf("%s: %s has the user %q and the CA %q", row.name, name, context.AuthInfo, cluster.CertificateAuthorityData)
			}
		}
		if diff := cmp.Diff(row.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", row.name, diff)
		}
	}
}
