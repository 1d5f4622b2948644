package declared

import (
	"os/exec"
	"testing"
)

func TestTheTunnelAdmitsOnlyNodes(t *testing.T) {
	for _, family := range []string{"4", "6"} {
		t.Run("IPv"+family, func(t *testing.T) {
			t.Parallel()
			trial := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--net", "--mount", "sh", "testdata/tunnel_trial.sh", "tunnel.sh", family)
			if out, err := trial.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
