package verb

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestSettingsAreCheckedBeforeAnyHost(t *testing.T) {
	file := writeInventory(t, func(s string) string {
		return s + `  authentication: {jwt: [{issuer: {url: "http://a.example", audiences: [a]}, claimMappings: {username: {expression: claims.sub}}}]}
  kubeadm:
    clusterConfiguration: {apiServer: {extraArgs: [{name: anonymous-auth, value: "false"}]}}
    kubeProxyConfiguration: {mode: ipvs}
`
	})
	errors := []string{":15:41: spec.authentication.jwt[0].issuer.url: ", ":17:52: spec.kubeadm.clusterConfiguration.apiServer.extraArgs[0]: "}
	wantValidated(t, file, errors, []string{":18:36: spec.kubeadm.kubeProxyConfiguration.mode: "})
	if code, _, said := run(t, "", "apply", file); code != exitcode.Invalid || !strings.Contains(said, errors[1]) {
		t.Errorf("apply: exit code %d\n%s", code, said)
	}
}
