package simulated

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestWarningsCompareImageRepositoryWithTheBundle(t *testing.T) {
	s := &session.Session{Cluster: clusters.Prod(), BaseDir: scenario.BaseDirs(t)[0]}
	s.Cluster.Spec.Kubeadm.ClusterConfiguration = map[string]any{"imageRepository": "mirror.example"}
	if got := fmt.Sprint(inputs.Warnings(s)); !strings.Contains(got, "asks for mirror.example/") {
		t.Errorf("warnings: %s", got)
	}
}
