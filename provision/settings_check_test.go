package provision

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/clusters"
)

func TestWarningsCompareImageRepositoryWithTheBundle(t *testing.T) {
	site := Site{Cluster: clusters.Prod(), BaseDir: baseDirs(t)[0]}
	site.Cluster.Spec.Kubeadm.ClusterConfiguration = map[string]any{"imageRepository": "mirror.example"}
	if got := fmt.Sprint(site.Warnings()); !strings.Contains(got, "asks for mirror.example/") {
		t.Errorf("warnings: %s", got)
	}
}
