package debuginfo

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/machine/diagnose"
)

func TestSecretsInLogsAreRemoved(t *testing.T) {
	for _, line := range []string{
		"proxyconnect http://ops:hunter22@proxy:3128 refused",
		"Authorization: Basic hunter22==",
		`{"password": "hunter22"}`, `msg="{\"token\":\"hunter22\"}"`,
		"kubeadm join --token abcdef.hunter22hunter22",
		"GET /?X-Amz-Security-Token=hunter22&a=b",
		"got eyJhunter22.hunter22.hunter22",
		"-----BEGIN EC PRIVATE KEY-----\nhunter22\n-----END EC PRIVATE KEY-----",
	} {
		if got := string(diagnose.Redact([]byte(line))); strings.Contains(got, "hunter22") {
			t.Errorf("%q became %q", line, got)
		}
	}
	const harmless = "cp-1 kubelet: Get https://198.51.100.10:6443/api: failed to mount secret kube-system/x"
	if got := string(diagnose.Redact([]byte(harmless))); got != harmless {
		t.Error(got)
	}
}
