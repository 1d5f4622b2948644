//go:build e2e

package e2e

import (
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/templates"
)

// safeguards plans edits that would take encryption at rest from the running cluster.
func safeguards(t *testing.T) {
	withFlags := func(extraArgs any) string {
		return writeInventory(t, nil, func(d document) {
			err := unstructured.SetNestedField(d.spec(), extraArgs, "kubeadm", "clusterConfiguration", "apiServer", "extraArgs")
			if err != nil {
				t.Fatal(err)
			}
		})
	}
	wantPrinted(t, ha(t, "upgrade", "--plan", withFlags(nil)), 0) // an empty section removes nothing
	off := withFlags([]any{map[string]any{"name": "encryption-provider-config", "value": ""}})
	wantPrinted(t, ha(t, "upgrade", "--plan", off), exitcode.Invalid, "never gets ready (cp-1, cp-2, cp-3)")
	wantPrinted(t, ha(t, "plan", off), exitcode.Invalid, "encryption at rest")

	// A copy of the encryption file may replace it, but not if one master's has another key.
	const own = templates.APIServerDir + "/own.yaml"
	for _, master := range masters {
		breakOn(t, master, "cp -p "+templates.EncryptionConfigPath+" "+own, "rm "+own)
	}
	moved := withFlags([]any{map[string]any{"name": "encryption-provider-config", "value": own}})
	wantPrinted(t, ha(t, "upgrade", "--plan", moved), exitcode.Changes, own)
	shell(t, "cp-2", "sed -i s/key1/key2/ "+own)
	wantPrinted(t, ha(t, "upgrade", "--plan", moved), exitcode.Invalid, `lacks the secretbox key "key1", with which secrets are encrypted (cp-2)`)
}
