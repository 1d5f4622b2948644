package settings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

func TestKubeletFlags(t *testing.T) {
	for _, row := range []struct{ flag, refused, warned string }{
		{"max_pods=200", "", ""},
		{"cloud-provider=external", "", ""},
		{"cluster-dns=169.254.20.10", "", ""},
		{"max-pod=200", `no flag "max-pod"`, ""},
		{"network-plugin=cni", "no flag", ""},
		{"max-pods=many", "cannot parse", ""},
		{"feature-gates=Nothing=true", `no feature gate "Nothing"`, ""},
		{"max-pods=500", "", "only 253 pods"},
		{"pods-per-core=20", "", "overrides kubeletConfiguration.podsPerCore"},
		{"pods-per-core=10", "", ""},
		{"cluster-domain=corp", "", "another domain"},
		{"cluster-dns=192.0.2.10", "", "outside the Services' network"},
		{"node-labels=pool=b", "", "another value for the label pool"},
	} {
		for _, release := range inventory.TestedVersions {
			c := setup{}.parse(t, "")
			name, value, _ := strings.Cut(row.flag, "=")
			c.Spec.Kubernetes.Version, c.Spec.Kubeadm.KubeletConfiguration = release, map[string]any{"podsPerCore": 10}
			c.Spec.Hosts[1].KubeletArgs, c.Spec.Hosts[1].Labels = []inventory.Arg{{Name: name, Value: value}}, map[string]string{"pool": "a"}
			_, warnings := Check(c)
			for i, got := range [][]inventory.Issue{CheckStrictly(c), warnings} {
				if want := []string{row.refused, row.warned}[i]; (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
					t.Errorf("%s in %s: %v, want %q", row.flag, release, got, want)
				}
			}
		}
	}
}
