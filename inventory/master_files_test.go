package inventory_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

func TestMasterFilesGetAllTheirErrors(t *testing.T) {
	_, _, err := inventory.Parse("prod.yaml", []byte(withPackages+`  masterFiles:
    - {source: a/policy.yaml}
    - {source: b/policy.yaml}
    - {source: c.yaml, name: ../c.yaml}
    - {name: d.yaml}
  kubeadm:
    clusterConfiguration:
      apiServer:
        extraArgs:
          - {name: audit-policy-file, value: /etc/kubernetes/master-files/policy.yaml}
          - {name: token-auth-file, value: /etc/kubernetes/master-files/tokens.csv}
`))
	for line, wrong := range map[int]bool{14: false, 15: true, 16: true, 17: true, 22: false, 23: true} {
		if strings.Contains(fmt.Sprint(err), fmt.Sprintf("prod.yaml:%d:", line)) != wrong {
			t.Errorf("line %d is wrong: %t, but got %v", line, wrong, err)
		}
	}
}
