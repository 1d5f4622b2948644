package kubeadm

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestAFieldThatIsNewerThanTheCluster(t *testing.T) {
	const field = "clientCertificateKeyAlgorithm"
	for release, has := range map[string]bool{"v1.37.3": false, "v1.38.0": true} {
		c := clusters.Prod()
		c.Spec.Kubernetes.Version, c.Spec.Kubeadm.KubeletConfiguration = release, nil
		without, err := stored(c, KubeletGroup)
		if err != nil {
			t.Fatal(err)
		}
		c.Spec.Kubeadm.KubeletConfiguration = map[string]any{field: "RSA-3072"}
		if err := errors.Join(CheckFields(c), Validate(c)); err != nil {
			t.Fatalf("%s: %v", release, err)
		}
		if slices.Contains(KubeletFieldsTooNew(c), field) == has {
			t.Errorf("%s: too new are %q", release, KubeletFieldsTooNew(c))
		}
		with := slices.Concat(without, []byte(field+": RSA-3072\n"))
		for pending, running := range map[bool][]byte{has: without, !has: with} {
			if got, err := PendingChanges(c, KubeletGroup, running); err != nil || strings.Contains(strings.Join(got, ""), field) != pending {
				t.Errorf("%s: pending are %q, %v; want the field: %t", release, got, err, pending)
			}
		}
	}
}
