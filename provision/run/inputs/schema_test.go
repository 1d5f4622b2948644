package inputs_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

func TestAPlanNamesTheLineThatASchemaRejects(t *testing.T) {
	t.Setenv(upstream.EnvCache, t.TempDir())
	c, _, err := inventory.Parse("prod.yaml", []byte(`apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: prod}
spec:
  kubernetes: {version: v1.37.3}
  loadBalancer: {mode: local}
  hosts: [{name: cp-1, address: 198.51.100.21, role: control-plane}]
  addons:
    - name: shop
      chart: ../../software/addonsource/testdata/shop
      values: {greeting: 1}
`))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := inputs.Addons(t.Context(), &session.Session{Cluster: c, BaseDir: "."}); !strings.Contains(fmt.Sprint(err), "prod.yaml:11:") {
		t.Error(err)
	}
}
