package rotate_test

import (
	"crypto/x509"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// Neither intermediate may issue a CA, and yet the first must vouch for the second.
func TestRotationsToAndBetweenIntermediates(t *testing.T) {
	t.Parallel()
	start, dir := installed(t), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w, root := start.World(t, cluster), casets.Root(t)
		for _, cas := range [][]casets.Issued{
			{root.CA(t, "Cluster CA")},
			{root.CA(t, "Cluster CA"), root.CA(t, "etcd CA"), root.CA(t, "Front Proxy CA")},
		} {
			to := rotate.Options{From: casets.Directory(t, cas...)}
			for i, o := range []rotate.Options{to, to, finish} {
				if changed := mustRun(t, w, o); changed > 0 == (i == 1) {
					t.Errorf("run %d changed %d steps", i+1, changed)
				}
				if text := distrust(w, map[string]bool{}); text != "" {
					t.Fatalf("after run %d: %s", i+1, text)
				}
			}
			leaves, trust := chains(w.Host("cp-2"))
			if served := leaves[kubehost.PKIDir+"/apiserver.crt"]; !verifies(append(served, cas[0].Cert), []*x509.Certificate{root.Cert}) {
				t.Error("the company's root does not verify the API server")
			}
			for file, roots := range trust {
				if slices.ContainsFunc(roots, root.Cert.Equal) {
					t.Errorf("%s has the company's root", file)
				}
			}
			if changed, err := scenario.ApplyChanges(t.Context(), w, cluster, dir); err != nil || len(changed) > 0 {
				t.Errorf("apply changed %q, %v", changed, err)
			}
		}
	})
}
