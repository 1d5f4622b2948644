//go:build e2e

package e2e

import (
	"maps"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/fake/issuer"
)

// jwtLogin has apply add an issuer and remove it again. No API server restarts.
func jwtLogin(t *testing.T) {
	idp := issuer.Start(t, theLab.Gateway)
	plain := writeInventory(t, nil, nil)
	changed := writeInventory(t, nil, func(d document) {
		d.spec()["authentication"] = map[string]any{"jwt": []any{map[string]any{
			"issuer":        map[string]any{"url": idp.URL, "certificateAuthority": idp.CA, "audiences": []any{"kubernetes"}},
			"claimMappings": map[string]any{"username": map[string]any{"expression": `"oidc:" + claims.sub`}},
		}}}
	})
	awaitFaultless(t, plain, 0)
	const processes = `grep -lsx kube-apiserver /proc/[0-9]*/comm | grep .`
	before := onEach(t, masters, processes)
	if r := ha(t, "plan", changed); !strings.Contains(r.stdout, "authentication.yaml") {
		t.Errorf("the plan does not name the file\n%s", r.tail())
	}
	for _, turn := range []struct{ inventory, want string }{{changed, "oidc:ada"}, {plain, "Unauthorized"}} {
		ha(t, "apply", "--yes", turn.inventory).want(t, 0)
		login := "kubectl --kubeconfig /dev/null --server https://127.0.0.1:6443 --certificate-authority /etc/kubernetes/pki/ca.crt --token " +
			idp.Token(t, "red") + " auth whoami 2>&1 || true"
		for host, says := range onEach(t, masters, login) {
			if !strings.Contains(says, turn.want) {
				t.Errorf("%s: want %s, got %s", host, turn.want, says)
			}
		}
	}
	if after := onEach(t, masters, processes); !maps.Equal(before, after) {
		t.Errorf("API servers restarted: %v before, %v after", before, after)
	}
}
