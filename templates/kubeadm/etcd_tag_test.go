package kubeadm

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestOnlyKubernetes137GetsAnotherEtcd(t *testing.T) {
	for _, row := range []struct {
		version string
		source  inventory.SoftwareSource
		pinned  bool
	}{
		{"v1.36.8", inventory.SourceUpstream, false},
		{"v1.37.9", inventory.SourceUpstream, true},
		{"v1.37.3", inventory.SourceBundle, true},
		{"v1.37.3", inventory.SourceInstalled, false},
		{"v1.38.0", inventory.SourceUpstream, false},
	} {
		c := clusters.Prod()
		c.Spec.Kubernetes.Version, c.Spec.Software.Source = row.version, row.source
		if doc, err := ClusterConfiguration(c, true); err != nil || strings.Contains(string(doc), "imageTag: 3.7.3-0") != row.pinned {
			t.Errorf("%+v: %v\n%s", row, err, doc)
		}
	}
}
