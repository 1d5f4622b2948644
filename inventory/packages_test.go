package inventory_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

const withPackages = `apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: prod}
spec:
  kubernetes: {version: v1.37.3}
  endpoint: {host: 198.51.100.10}
  packages: [open-iscsi]
  groups: [{name: files, packages: [nfs-common, open-iscsi]}]
  hosts:
    - {name: lb-1, address: 198.51.100.11, role: load-balancer, packages: [chrony]}
    - {name: cp-1, address: 198.51.100.21, role: control-plane}
    - {name: w-1, address: 198.51.100.31, role: worker, group: files, packages: [g++]}
`

func TestPackagesAddUp(t *testing.T) {
	c, _, err := inventory.Parse("prod.yaml", []byte(withPackages))
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"chrony", "open-iscsi", "g++ nfs-common open-iscsi"} {
		if got := strings.Join(c.PackagesOf(c.Spec.Hosts[i]), " "); got != want {
			t.Errorf("%s gets %q, want %q", c.Spec.Hosts[i].Name, got, want)
		}
	}
}

func TestAPackageIsOnlyAName(t *testing.T) {
	for _, wrong := range []string{"", "-y", "haproxy-", "nfs-*", "a b", "jq=1.6", "jq/sid", "./jq", "jq.deb", "@core", "kubelet"} {
		for right, line := range map[string]string{"open-iscsi": "prod.yaml:7:", "nfs-common": "prod.yaml:8:", "chrony": "prod.yaml:10:"} {
			_, _, err := inventory.Parse("prod.yaml", []byte(strings.Replace(withPackages, right, strconv.Quote(wrong), 1)))
			if err == nil || !strings.Contains(err.Error(), line) {
				t.Errorf("%q in place of %s: %v", wrong, right, err)
			}
		}
	}
}
