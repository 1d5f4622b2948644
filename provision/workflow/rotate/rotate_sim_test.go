package rotate_test

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

var (
	cluster = scenario.WithoutCA(clusters.Prod())
	finish  = rotate.Options{Finish: true}
)

// begin rotates to the tests' second CA set, which is quicker than generating one.
func begin(t *testing.T) rotate.Options {
	return rotate.Options{From: filepath.Join(scenario.BaseDirs(t)[1], "pki")}
}

func run(ctx context.Context, w *sim.World, o rotate.Options, cut *sim.Cut) (phase.Tally, string, error) {
	w.MayRotateCA = o.Finish
	w.API.PageSize, w.API.TokensExpire = 8, true
	return scenario.RunWorkflow(ctx, w, cluster, rotate.Workflow(o), cut)
}

func mustRun(t *testing.T, w *sim.World, o rotate.Options) (changed int) {
	t.Helper()
	tally, _, err := run(context.Background(), w, o, nil)
	if err != nil {
		t.Fatal(err)
	}
	return tally.Changed
}

// chains returns a node's certificates with what follows them, and the CAs that it trusts, by file.
func chains(h *sim.Host) (leaves, trust map[string][]*x509.Certificate) {
	leaves, trust = map[string][]*x509.Certificate{}, map[string][]*x509.Certificate{}
	for _, f := range certs.FilesFor(true, false, true) {
		content := h.Files[f.Path].Content
		if config, err := clientcmd.Load(content); err == nil && len(config.Clusters) > 0 {
			trust[f.Path], _ = cert.ParseCertsPEM(config.Clusters["c"].CertificateAuthorityData)
			content = config.AuthInfos["u"].ClientCertificateData
		}
		if chain, err := cert.ParseCertsPEM(content); err == nil && chain[0].IsCA {
			trust[f.Path] = chain
		} else if err == nil {
			leaves[f.Path] = chain
		}
	}
	return leaves, trust
}

// authorityOf tells from its path which of the three CAs a file belongs to.
func authorityOf(path string) string {
	for _, name := range []string{"etcd", "front-proxy"} {
		if strings.Contains(path, name) {
			return name
		}
	}
	return "cluster"
}

// distrust returns a certificate that some host does not trust, or "".
func distrust(w *sim.World, verified map[string]bool) string {
	for _, owner := range cluster.Nodes() {
		leaves, _ := chains(w.Host(owner.Name))
		for _, peer := range cluster.Spec.Hosts {
			_, trust := chains(w.Host(peer.Name))
			for file, chain := range leaves {
				for bundle, roots := range trust {
					pair := fmt.Sprint(chain[0].Signature, roots[0].Signature, len(roots))
					if authorityOf(file) != authorityOf(bundle) || verified[pair] {
						continue
					}
					if verified[pair] = verifies(chain, roots); !verified[pair] {
						return fmt.Sprintf("%s of %s does not verify against %s of %s", file, owner.Name, bundle, peer.Name)
					}
				}
			}
		}
	}
	return ""
}

func verifies(chain, roots []*x509.Certificate) bool {
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, c := range roots {
		o.Roots.AddCert(c)
	}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	return err == nil
}

// notRotated says what still depends on the old CAs, or is left over.
func notRotated(w *sim.World, finished bool) string {
	sets, _ := casets.Pair()
	wrong := []string{scenario.Unfinished(w, cluster)}
	for _, ih := range cluster.Spec.Hosts {
		h := w.Host(ih.Name)
		kept := fmt.Sprintf("%s/certs-ca-%.12s/pki/ca.crt", layout.PreUpgradeRoot, sets[0].Fingerprint())
		if ih.Role == inventory.RoleControlPlane && string(h.Files[kept].Content) != string(sets[0].CAPEM()) {
			wrong = append(wrong, ih.Name+" has not kept the old CA")
		}
		leaves, trust := chains(h)
		for file, chain := range leaves {
			// A client that pins the old CA must fail at the finish, not at some later renewal.
			if served := file == certs.KubeletServer || file == kubehost.PKIDir+"/apiserver.crt"; finished && served {
				if len(chain) != 1 || !verifies(chain, trust[kubehost.PKIDir+"/ca.crt"]) {
					wrong = append(wrong, ih.Name+": the old CA still verifies "+file+", or the new one does not")
				}
			} else if len(chain) != 2 || chain[0].CheckSignatureFrom(chain[1]) != nil {
				wrong = append(wrong, ih.Name+": "+file+" is not by a new CA")
			}
		}
		for file, roots := range trust {
			if pem, _ := cert.EncodeCertificates(roots...); finished && authorityOf(file) == "cluster" && string(pem) != string(sets[1].CAPEM()) {
				wrong = append(wrong, ih.Name+": "+file+" trusts more than the new CA")
			}
		}
		for file := range h.Files {
			temporary := file == state.RotationRecord.Path || file == rotate.BothCAsFile
			if finished && temporary || file == layout.RestartOwedFile || strings.HasSuffix(file, ".ha-install") && !strings.HasPrefix(file, layout.PreUpgradeRoot) {
				wrong = append(wrong, ih.Name+" still has "+file)
			}
		}
	}
	return strings.TrimLeft(strings.Join(wrong, "; "), "; ")
}

func rotating(name string, o rotate.Options, start *sim.State) scenario.Workflow {
	return scenario.Workflow{
		Name: name, Cluster: cluster, Start: start, About: scenario.NotTheLock,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, _, err := run(ctx, w, o, cut)
			return err
		},
		Wrong: func(w *sim.World) string { return notRotated(w, o.Finish) },
	}
}

func installed(t *testing.T) *sim.State {
	return scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
}

func begun(t *testing.T) *sim.State {
	o := begin(t)
	return scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) { mustRun(t, w, o) })
}

func TestRotationStoppedAnywhere(t *testing.T) {
	t.Parallel()
	rotating("certs rotate-ca", begin(t), installed(t)).Everywhere(t)
}

func TestFinishingStoppedAnywhere(t *testing.T) {
	t.Parallel()
	rotating("certs rotate-ca --finish", finish, begun(t)).Everywhere(t)
}

func TestEveryHostTrustsEveryCertificateAtEveryMoment(t *testing.T) {
	t.Parallel()
	start, first := installed(t), begin(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, cluster)
		var moments []*sim.State
		w.Watch(func(m sim.Moment) {
			if strings.HasPrefix(m.Name, "act ") || strings.Contains(m.Name, "kubernetes-ca.crt") {
				moments = append(moments, m.Keep())
			}
		})
		mustRun(t, w, first)
		mustRun(t, w, finish)
		verified := map[string]bool{}
		for i, moment := range moments {
			if text := distrust(moment.Still(), verified); text != "" {
				t.Fatalf("at moment %d: %s", i, text)
			}
		}
		if len(moments) < 100 || len(verified) < 100 {
			t.Errorf("%d moments, %d pairs of a certificate and a CA", len(moments), len(verified))
		}
	})
}

func TestOtherVerbsWorkDuringAndAfterARotation(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	start, old := scenario.BackedUpCluster(t, clusters.Prod(), dir)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, cluster)
		idle := func(when string, o rotate.Options) {
			t.Helper()
			if changed, err := scenario.ApplyChanges(t.Context(), w, cluster, dir); err != nil || len(changed) > 0 {
				t.Errorf("%s: apply changed %q, %v", when, changed, err)
			}
			if tally, err := scenario.RenewAll(t.Context(), w, cluster, renew.Options{Within: scenario.Month}, nil); err != nil || tally.Changed > 0 {
				t.Errorf("%s: renew changed %d, %v", when, tally.Changed, err)
			}
			if said := scenario.Warnings(t.Context(), w, cluster); strings.Contains(said, "rotate-ca --finish") == o.Finish {
				t.Errorf("%s: status warns: %s", when, said)
			}
			if n := mustRun(t, w, o); n > 0 {
				t.Errorf("%s: the same command again changed %d", when, n)
			}
		}
		mustRun(t, w, rotate.Options{})
		idle("during", rotate.Options{})
		w.Wipe(cluster, "cp-2")
		if _, err := scenario.ReplaceHost(t.Context(), w, cluster, dir, "cp-2", "", nil); err != nil {
			t.Fatal(err)
		}
		wantRefused(t, w, finish, "in use on cp-2")
		mustRun(t, w, rotate.Options{})
		mustRun(t, w, finish)
		idle("after", finish)
		if _, err := scenario.RestoreAll(t.Context(), w, cluster, dir, restore.Options{From: old}, nil, nil); err != nil {
			t.Errorf("restore of a backup from before: %v", err)
		}
		if bad := w.Violations(); len(bad) > 0 {
			t.Error(bad)
		}
	})
}

func wantRefused(t *testing.T, w *sim.World, o rotate.Options, want string) {
	t.Helper()
	before := w.Snapshot(nil)
	var conflict *failure.ConflictError
	if _, _, err := run(t.Context(), w, o, nil); !errors.As(err, &conflict) || !strings.Contains(err.Error(), want) {
		t.Errorf("want a refusal with %q, got %v", want, err)
	}
	if w.Snapshot(nil) != before {
		t.Errorf("the refusal with %q changed hosts", want)
	}
}

func TestFinishRefusesOldPodsAndCleansTheConfigMaps(t *testing.T) {
	t.Parallel()
	start, other := begun(t), filepath.Join(scenario.BaseDirs(t)[0], "pki")
	sets, _ := casets.Pair()
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, cluster)
		old, both := string(sets[0].CAPEM()), string(sets[0].CAPEM())+string(sets[1].CAPEM())
		w.API.Set("configmaps", "shop", "kube-root-ca.crt", corev1.ConfigMap{Data: map[string]string{"ca.crt": old}})
		w.API.Set("configmaps", "kube-system", "extension-apiserver-authentication", corev1.ConfigMap{Data: map[string]string{"client-ca-file": both}})
		root := &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: "kube-root-ca.crt"}}
		w.API.Set("pods", "shop", "cart", corev1.Pod{Spec: corev1.PodSpec{Volumes: []corev1.Volume{{VolumeSource: corev1.VolumeSource{ConfigMap: root}}}}})
		wantRefused(t, w, finish, "shop/cart")
		wantRefused(t, w, rotate.Options{From: other}, "under way")
		mustRun(t, w, rotate.Options{Finish: true, IgnoreOldPods: true})
		data := w.API.Get("configmaps", metav1.NamespaceSystem, "extension-apiserver-authentication")["data"].(map[string]any)
		if data["client-ca-file"] != string(sets[1].CAPEM()) {
			t.Errorf("aggregated API servers trust:\n%s", data["client-ca-file"])
		}
	})
}

func TestPlansOfARotationShowNoKeyAndRepeat(t *testing.T) {
	t.Parallel()
	for o, start := range map[rotate.Options]*sim.State{{}: installed(t), finish: begun(t)} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, cluster)
			var plans [2]session.Plan
			for i := range plans {
				var err error
				plans[i], err = scenario.PlanBy(t.Context(), t, w, cluster, "", func(ctx context.Context, s *session.Session) (session.Plan, error) {
					return rotate.Workflow(o).Plan(ctx, s, nil)
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			text := fmt.Sprint(plans[0])
			if err := plans[0].CheckUnchanged(plans[1]); err != nil || strings.Contains(text, "PRIVATE") || !strings.Contains(text, kubehost.AdminConf) {
				t.Errorf("%+v: %v\n%s", o, err, text)
			}
			for _, ih := range inventory.HostNames(cluster.ControlPlanes()) {
				if changes := strings.Join(scenario.InState(plans[0], phase.ToChange), ","); !strings.Contains(changes, ih+": restart") {
					t.Errorf("%+v: the plan has %s", o, changes)
				}
			}
		})
	}
}

func TestFinishingAfterARebootBetweenTwoRenamesOfTheCASet(t *testing.T) {
	t.Parallel()
	f := rotating("certs rotate-ca --finish", finish, begun(t))
	_, want, _ := f.Undisturbed(t)
	for _, act := range []int{1, 6} { // between a certificate and its key; after the last file that changes
		cut := sim.Cut{Host: "cp-2", Name: fmt.Sprintf("act %d of swap-files-2", act), Nth: 1, When: sim.After, Fault: sim.Reboots}
		if !f.CutAt(t, cut, want) {
			t.Errorf("the run did not reach act %d", act)
		}
	}
}
