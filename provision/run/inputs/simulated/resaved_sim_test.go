package simulated

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/resaved"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestResavedCAFiles(t *testing.T) {
	t.Parallel()
	s := &session.Session{Cluster: clusters.Prod(), BaseDir: scenario.BaseDirs(t)[0]}
	want, err := inputs.LoadProvidedCA(s)
	if err != nil {
		t.Fatal(err)
	}
	for form := range resaved.Pasted("") {
		for _, f := range want.Files() {
			name := filepath.Join(s.BaseDir, "pki", strings.TrimPrefix(f.Path, kubehost.PKIDir))
			if err := os.WriteFile(name, []byte(resaved.Pasted(string(f.Content))[form]), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := inputs.LoadProvidedCA(s); err != nil || got.Fingerprint() != want.Fingerprint() {
			t.Errorf("%s: %v", form, err)
		}
	}
}
