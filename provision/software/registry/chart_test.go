package registry

import "testing"

func TestAChartsHostIsNeverAnAccountOnDockerHub(t *testing.T) {
	for _, ref := range []string{"harbor/charts/shop:1.0.0", "harbor/my.team/shop:1.0.0", "harbor:8443/shop:1.0.0", "ghcr.io/example/shop:1.0.0"} {
		if got, err := onNamedHost(ref); err != nil || got.Name() != ref {
			t.Errorf("%s: got %v, %v", ref, got, err)
		}
	}
}
