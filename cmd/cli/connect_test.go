package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestSlowDialsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		dial := func(_ context.Context, _ *inventory.Cluster, h inventory.Host, _ string) (host.Host, error) {
			if h.Name == "cp-2" {
				time.Sleep(10 * time.Second)
			}
			return nil, errors.New("off")
		}
		session.Connect(t.Context(), clusters.Prod(), "", reportSlowDials(&out, dial)).Close()
		if want := "cp-2: no SSH connection yet, waiting\n"; out.String() != want {
			t.Errorf("it said %q, want %q", out.String(), want)
		}
	})
}
