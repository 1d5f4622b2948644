package templates

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestANewerPauseImageInTheBundleWins(t *testing.T) {
	for bundled, want := range map[string]string{"pause:3.99": "3.99", "pause:3.9": NewestPause, "pause:ours": NewestPause, "etcd:4.0.0": NewestPause} {
		config, err := ContainerdConfig(clusters.Prod(), "registry.k8s.io/"+bundled)
		if err != nil || !strings.Contains(string(config), "registry.k8s.io/pause:"+want) {
			t.Errorf("%s: want %s, got %v:\n%s", bundled, want, err, config)
		}
	}
}
