package inputs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/run/session"
)

func TestAComponentCannotQuoteTheSecretOfAMasterFile(t *testing.T) {
	for secret, content := range map[string]string{
		"a-webhooks-token-1":   "users:\n- name: hook\n  user: {token: a-webhooks-token-1}\n",
		"a-broken-token-2":     "users: [\n  token: a-broken-token-2\n",
		"31ada4fd-adec-460c-3": "31ada4fd-adec-460c-3,alice,1\n",
	} {
		HideSecretsOf([]byte(content))
		if said := redact.Text("cannot parse " + content); strings.Contains(said, secret) || !strings.Contains(said, "cannot parse") {
			t.Errorf("the output has %q", said)
		}
	}
}

func TestEveryUnusableMasterFileIsNamed(t *testing.T) {
	s := &session.Session{Cluster: &inventory.Cluster{}, BaseDir: t.TempDir()}
	for _, f := range [][2]string{{"good", "a: 1\n"}, {"empty", "\n"}, {"large", strings.Repeat("# a comment\n", 100_000)}} {
		if err := os.WriteFile(filepath.Join(s.BaseDir, f[0]), []byte(f[1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.Cluster.Spec.MasterFiles = []inventory.MasterFile{{Source: "good"}, {Source: "empty"}, {Source: "large"}, {Source: "absent"}}
	check := &fileCheck{session: s}
	check.masterFiles()
	var paths []string
	for _, issue := range append(check.wrong, check.absent...) {
		paths = append(paths, issue.Path)
	}
	if got := strings.Join(paths, " "); got != "spec.masterFiles[1].source spec.masterFiles[2].source spec.masterFiles[3].source" {
		t.Errorf("got %s", got)
	}
}
