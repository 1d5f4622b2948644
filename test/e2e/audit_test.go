//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/report/audit"
	"github.com/ha-install/ha-install/templates"
)

// audited wants no unexplained failure, and then two that it causes.
func audited(t *testing.T) {
	path, page := writeInventory(t, nil, nil), filepath.Join(t.TempDir(), "audit.html")
	r := ha(t, "audit", "--report", page, path)
	wantPrinted(t, r, 0, "0 fail, 0 unchecked")
	t.Log(r.stdout)
	if text, err := os.ReadFile(page); err != nil || !strings.Contains(string(text), "writes with secretbox") {
		t.Errorf("the page lacks the encryption: %v", err)
	}
	// A client that trusts only the cluster's CA, as metrics-server does.
	for _, node := range baseNodes {
		shell(t, "cp-1", "openssl s_client -connect "+addressOf(t, node)+":10250 -verify_ip "+addressOf(t, node)+" -CAfile /etc/kubernetes/pki/ca.crt -verify_return_error </dev/null")
	}

	breakOn(t, "cp-2", "chmod 644 /etc/kubernetes/pki/sa.key", "chmod 600 /etc/kubernetes/pki/sa.key")
	breakOn(t, "w-1", "chmod 666 /var/lib/kubelet/config.yaml", "chmod 644 /var/lib/kubelet/config.yaml")
	// A comment is no provider, so this fails nothing.
	breakOn(t, "cp-3", "sed -i '1i # not identity: {}' "+templates.EncryptionConfigPath, "sed -i 1d "+templates.EncryptionConfigPath)
	r = ha(t, "audit", "-o", "json", path)
	var report audit.Report
	if err := json.Unmarshal([]byte(r.stdout), &report); err != nil {
		t.Fatal(err)
	}
	var failed []string
	for _, f := range report.Findings {
		if f.Result == audit.Fail {
			failed = append(append(failed, f.ID), f.Hosts...)
		}
	}
	if got := strings.Join(failed, " "); r.code != 20 || got != "1.1.21 cp-2 4.1.9 w-1" {
		t.Errorf("exit %d, failed: %s", r.code, got)
	}
}
