package apply_test

import (
	"bytes"
	"strings"
	"testing"

	"k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestInstallWithOnlyAnIntermediateCA(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		c, root, ctx := clusters.Prod(), casets.Root(t), t.Context()
		own := root.CA(t, "Cluster CA")
		c.Spec.PKI.Directory = casets.Directory(t, own)
		w := scenario.NewWorld(t, c)
		first, err := scenario.PlanOf(ctx, t, w, c, dir)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := scenario.PlanOf(ctx, t, w, c, dir); err != nil || first.CheckUnchanged(again) != nil {
			t.Errorf("the plan does not repeat: %v, %v", err, first.CheckUnchanged(again))
		}
		for _, changes := range []bool{true, false} {
			if changed, err := scenario.ApplyChanges(ctx, w, c, dir); err != nil || len(changed) > 0 != changes {
				t.Fatalf("changed %q, %v", changed, err)
			}
		}
		trusted, err := cert.ParseCertsPEM(w.Host("cp-3").Files[kubehost.PKIDir+"/ca.crt"].Content)
		if err != nil || len(trusted) != 1 || !bytes.Equal(trusted[0].RawSubjectPublicKeyInfo, own.Cert.RawSubjectPublicKeyInfo) {
			t.Errorf("cp-3 trusts %d CAs, or another; %v", len(trusted), err)
		}
		c.Spec.PKI.Directory = casets.Directory(t, root.CA(t, "Cluster CA"))
		if _, err := scenario.ApplyChanges(ctx, w, c, dir); err == nil || !strings.Contains(err.Error(), "is not the cluster's") {
			t.Errorf("with another intermediate: %v", err)
		}
	})
}
