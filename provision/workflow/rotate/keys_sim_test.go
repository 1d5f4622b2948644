package rotate_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/keyutil"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const cartToken = "/var/lib/kubelet/pods/cart/volumes/kubernetes.io~projected/api/..data/token"

// keyVerb is a verb, and how a test sees its keys without the product's parser.
type keyVerb struct {
	name     string
	workflow func(rotate.KeyOptions) session.Workflow
	// keys returns the key that a master uses, and all that it accepts.
	keys func(*sim.Host) (uses string, accepts []string)
	// needed returns the keys of the stored Secrets, or of the pod's token.
	needed func(*sim.World) []string
}

var (
	secretsKey = keyVerb{"rotate-encryption-key", rotate.EncryptionKey,
		func(h *sim.Host) (string, []string) { names, _ := h.EncryptionKeys(); return names[0], names },
		func(w *sim.World) (keys []string) {
			for _, name := range w.API.Names("secrets") {
				keys = append(keys, w.EncryptedWith(name))
			}
			return keys
		}}
	tokensKey = keyVerb{"rotate-service-account-key", rotate.ServiceAccountKey,
		func(h *sim.Host) (_ string, accepts []string) {
			public, _ := keyutil.ParsePublicKeysPEM(h.Files[keyring.PublicPath].Content) // none fails the test
			for _, k := range public {
				accepts = append(accepts, sim.KeyID(k))
			}
			return h.Signer(), accepts
		}, nil}
	keyVerbs  = []keyVerb{secretsKey, tokensKey}
	finishKey = rotate.KeyOptions{Finish: true}
)

func (v keyVerb) run(ctx context.Context, w *sim.World, o rotate.KeyOptions, cut *sim.Cut) (phase.Tally, string, error) {
	w.MayRotateCA = true
	return scenario.RunWorkflow(ctx, w, cluster, v.workflow(o), cut)
}

func (v keyVerb) must(t *testing.T, w *sim.World, o rotate.KeyOptions) (changed int, said string) {
	t.Helper()
	tally, said, err := v.run(context.Background(), w, o, nil)
	if err != nil {
		t.Fatalf("%s %+v: %v", v.name, o, err)
	}
	return tally.Changed, said
}

func (v keyVerb) wantRefused(t *testing.T, w *sim.World, o rotate.KeyOptions, want string) {
	t.Helper()
	before := w.Snapshot(nil)
	if _, _, err := v.run(t.Context(), w, o, nil); !errors.As(err, new(*failure.ConflictError)) || !strings.Contains(err.Error(), want) {
		t.Errorf("want a refusal with %q, got %v", want, err)
	}
	if w.Snapshot(nil) != before {
		t.Errorf("the refusal with %q changed hosts", want)
	}
}

// killedAfter runs the verb until a master is back from a restart of that name.
func (v keyVerb) killedAfter(t *testing.T, w *sim.World, o rotate.KeyOptions, name string) {
	t.Helper()
	v.killedIn(t, w, cluster, o, name)
}

func (v keyVerb) killedIn(t *testing.T, w *sim.World, c *inventory.Cluster, o rotate.KeyOptions, name string) {
	t.Helper()
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	w.MayRotateCA, ctx = true, w.Begin(ctx, nil)
	s := session.Connect(ctx, c, "", w.Dial)
	defer func() { _ = s.Close() }()
	err := v.workflow(o).Run(ctx, s, nil, &phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Finished && e.Phase == name && e.Host != "" {
			kill()
		}
	}})
	if err == nil {
		t.Fatalf("%s was not killed after %s", v.name, name)
	}
}

// unreadable names a key that is in use, and that some master does not accept.
func (v keyVerb) unreadable(w *sim.World) string {
	var used []string
	if v.needed != nil {
		used = v.needed(w)
	}
	for _, ih := range cluster.ControlPlanes() {
		uses, accepts := v.keys(w.Host(ih.Name))
		used = append(used, uses)
		hasPods := func(id string) bool { return sim.Token(id) == string(w.Host("w-1").Files[cartToken].Content) }
		if v.needed == nil && !slices.ContainsFunc(accepts, hasPods) {
			return ih.Name + " rejects the pod's token"
		}
	}
	for _, ih := range cluster.ControlPlanes() {
		_, accepts := v.keys(w.Host(ih.Name))
		if i := slices.IndexFunc(used, func(id string) bool { return !slices.Contains(accepts, id) }); i >= 0 {
			return fmt.Sprintf("%s accepts %q, but %s is in use", ih.Name, accepts, used[i])
		}
	}
	return ""
}

// notReplaced says what still depends on the old key, or is left over.
func (v keyVerb) notReplaced(w *sim.World, old string, finished bool) string {
	wrong := []string{scenario.Unfinished(w, cluster), v.unreadable(w)}
	sets, _ := casets.Pair()
	for _, ih := range cluster.ControlPlanes() {
		h := w.Host(ih.Name)
		uses, accepts := v.keys(h)
		if _, owed := h.Files[layout.RestartOwedFile]; owed || uses == old || slices.Contains(accepts, old) == finished || len(accepts) > 2 {
			wrong = append(wrong, fmt.Sprintf("%s uses %s and accepts %q; restart owed: %t", ih.Name, uses, accepts, owed))
		}
		if scenario.FingerprintOn(h) != sets[0].Fingerprint() {
			wrong = append(wrong, ih.Name+" has another fingerprint")
		}
	}
	if v.needed != nil && slices.Contains(v.needed(w), old) || string(w.Host("w-1").Files[cartToken].Content) == sim.Token(old) {
		wrong = append(wrong, "the old key is still needed")
	}
	return strings.Trim(strings.Join(wrong, "; "), "; ")
}

// withTenants returns a cluster with two Secrets and a pod that has a token, and the key that v replaces.
func (v keyVerb) withTenants(t *testing.T, then func(*sim.World)) (_ *sim.State, old string) {
	return scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) {
		w.API.Set("secrets", "default", "db", corev1.Secret{StringData: map[string]string{"password": "hush"}})
		w.API.Set("secrets", "kube-system", "registry", corev1.Secret{})
		token := corev1.VolumeProjection{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token"}}
		volume := corev1.Volume{Name: "api", VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{token}}}}
		w.API.Set("pods", "default", "cart", corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{UID: "cart"}, Spec: corev1.PodSpec{NodeName: "w-1", Volumes: []corev1.Volume{volume}}, Status: corev1.PodStatus{Phase: corev1.PodRunning},
		})
		w.Host("w-1").Put(cartToken, 0o600, sim.Token(w.Host("cp-1").Signer()))
		if old, _ = v.keys(w.Host("cp-1")); then != nil {
			then(w)
		}
	}), old
}

// inWorld runs f on the cluster of withTenants.
func (v keyVerb) inWorld(t *testing.T, f func(t *testing.T, w *sim.World, old string)) {
	start, old := v.withTenants(t, nil)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, cluster)
		w.SnapshotObjects = true
		f(t, w, old)
		if bad := w.Violations(); len(bad) > 0 {
			t.Error(bad)
		}
	})
}

func (v keyVerb) stoppedAnywhere(t *testing.T, o rotate.KeyOptions) {
	t.Parallel()
	start, old := v.withTenants(t, func(w *sim.World) {
		if o.Finish {
			v.must(t, w, rotate.KeyOptions{})
		}
	})
	scenario.Workflow{
		Name: fmt.Sprintf("certs %s %+v", v.name, o), Cluster: cluster, Start: start, About: scenario.NotTheLock,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			if text := v.unreadable(w.Keep().Still()); text != "" {
				return errors.New("where the last run stopped, " + text)
			}
			_, _, err := v.run(ctx, w, o, cut)
			return err
		},
		Wrong: func(w *sim.World) string { return v.notReplaced(w, old, o.Finish) },
	}.Everywhere(t)
}

func TestNewKeyForSecretsStoppedAnywhere(t *testing.T) {
	secretsKey.stoppedAnywhere(t, rotate.KeyOptions{})
}
func TestDroppingTheKeyForSecretsStoppedAnywhere(t *testing.T) {
	secretsKey.stoppedAnywhere(t, finishKey)
}
func TestNewKeyForTokensStoppedAnywhere(t *testing.T) {
	tokensKey.stoppedAnywhere(t, rotate.KeyOptions{})
}
func TestDroppingTheKeyForTokensStoppedAnywhere(t *testing.T) {
	tokensKey.stoppedAnywhere(t, finishKey)
}

func TestEveryMasterAcceptsEveryKeyInUseAtEveryMoment(t *testing.T) {
	t.Parallel()
	for _, v := range keyVerbs {
		v.inWorld(t, func(t *testing.T, w *sim.World, old string) {
			var moments []*sim.State
			w.Watch(func(m sim.Moment) {
				if strings.HasPrefix(m.Name, "act ") || strings.HasPrefix(m.Name, "PATCH") {
					moments = append(moments, m.Keep())
				}
			})
			v.must(t, w, rotate.KeyOptions{})
			v.must(t, w, finishKey)
			for i, moment := range moments {
				if text := v.unreadable(moment.Still()); text != "" {
					t.Fatalf("%s, at moment %d: %s", v.name, i, text)
				}
			}
			if text := v.notReplaced(w, old, true); text != "" || len(moments) < 50 {
				t.Errorf("%s, after %d moments: %s", v.name, len(moments), text)
			}
		})
	}
}

func TestTheOldKeyStaysWhileASecretNeedsIt(t *testing.T) {
	t.Parallel()
	v := secretsKey
	v.inWorld(t, func(t *testing.T, w *sim.World, old string) {
		rules := []admissionv1.RuleWithOperations{{Operations: []admissionv1.OperationType{admissionv1.Update}, Rule: admissionv1.Rule{APIGroups: []string{""}, Resources: []string{"secrets"}}}}
		guard := admissionv1.ValidatingWebhookConfiguration{Webhooks: []admissionv1.ValidatingWebhook{{
			Name: "guard.example.com", Rules: rules, ClientConfig: admissionv1.WebhookClientConfig{Service: &admissionv1.ServiceReference{Namespace: "gone", Name: "guard"}},
		}}}
		w.API.Set("validatingwebhookconfigurations", "", "guard", guard)
		v.wantRefused(t, w, rotate.KeyOptions{}, `default/db: Internal error occurred: failed calling webhook "guard.example.com"`)
		w.API.Remove("validatingwebhookconfigurations", "", "guard")

		w.API.Set("mutatingwebhookconfigurations", "", "stamp", admissionv1.MutatingWebhookConfiguration{Webhooks: []admissionv1.MutatingWebhook{{Name: "stamp.example.com", Rules: rules}}})
		if _, said := v.must(t, w, rotate.KeyOptions{}); !strings.Contains(said, "as on any update: stamp.example.com") || !strings.Contains(said, "stored 2 Secrets") {
			t.Errorf("it said: %s", said)
		}
		w.API.Set("secrets", "default", "late", corev1.Secret{}) // with the old key
		w.API.Fail("PATCH secrets", http.StatusForbidden)
		v.wantRefused(t, w, finishKey, "default/late: made to fail")
		w.API.Fail("PATCH secrets", http.StatusNotFound) // as if deleted; only etcd knows better
		v.wantRefused(t, w, finishKey, "not encrypted with the new key: default/late")

		metrics := w.API.Metrics
		w.API.Metrics += `apiserver_encryption_config_controller_last_config_info{hash="sha256:` + strings.Repeat("0", 64) + `"} 1` + "\n"
		v.wantRefused(t, w, finishKey, "has not restarted since its files changed")
		w.API.Metrics = metrics
		v.must(t, w, finishKey)

		h := w.Host("cp-2")
		h.Put(templates.EncryptionConfigPath, 0o600, strings.Replace(string(h.Files[templates.EncryptionConfigPath].Content), "[secrets]", "[secrets, configmaps]", 1))
		v.wantRefused(t, w, rotate.KeyOptions{}, "does not cover exactly the resource secrets")
	})
}

func TestTheOldKeyStaysWhileATokenNeedsIt(t *testing.T) {
	t.Parallel()
	v := tokensKey
	v.inWorld(t, func(t *testing.T, w *sim.World, old string) {
		h := w.Host("cp-2")
		h.Put(templates.BackupConfigPath, 0o600, "{}")
		h.Put(templates.BackupProgram, 0o755, "an older release")
		v.wantRefused(t, w, rotate.KeyOptions{}, "an older ha-install takes the scheduled backups")
		h.Put(templates.BackupProgram, 0o755, "this one")

		for name, signer := range map[string]string{"ci": old, "dead": "an earlier key"} {
			w.API.Set("secrets", "default", name, corev1.Secret{Type: corev1.SecretTypeServiceAccountToken, StringData: map[string]string{"token": sim.Token(signer)}})
		}
		mustRun(t, w, begin(t)) // a rotation of the CAs around it must not bring the old key back
		if _, said := v.must(t, w, rotate.KeyOptions{}); !strings.Contains(said, "clients: default/ci\n") || strings.Contains(said, "default/cart") {
			t.Errorf("it said: %s", said)
		}
		v.wantRefused(t, w, finishKey, "clients: default/ci\n")
		w.API.Remove("secrets", "default", "ci")
		w.Host("w-1").Put(cartToken, 0o600, sim.Token(old))
		v.wantRefused(t, w, finishKey, "INVENTORY: default/cart")
		delete(w.Host("w-1").Files, cartToken)
		v.wantRefused(t, w, finishKey, "cannot read their tokens: default/cart")
		w.Host("w-1").Put(kubeletflags.File, 0o644, `KUBELET_KUBEADM_ARGS="--root-dir=/data/kubelet"`)
		w.Host("w-1").Put(strings.Replace(cartToken, "/var/lib", "/data", 1), 0o600, sim.Token(old))
		v.wantRefused(t, w, finishKey, "INVENTORY: default/cart")
		v.must(t, w, rotate.KeyOptions{Finish: true, IgnoreOldTokens: true})
		mustRun(t, w, finish)
		if _, accepts := v.keys(h); len(accepts) != 1 || accepts[0] == old {
			t.Errorf("cp-2 accepts %q in the end", accepts)
		}
	})
}

func TestPlansOfANewKeyShowNoKeyAndRepeat(t *testing.T) {
	t.Parallel()
	for _, v := range keyVerbs {
		v.inWorld(t, func(t *testing.T, w *sim.World, _ string) {
			for _, o := range []rotate.KeyOptions{{}, finishKey} {
				var plans [2]session.Plan
				for i := range plans {
					var err error
					plans[i], err = scenario.PlanBy(t.Context(), t, w, cluster, "", func(ctx context.Context, s *session.Session) (session.Plan, error) {
						return v.workflow(o).Plan(ctx, s, nil)
					})
					if err != nil {
						t.Fatal(err)
					}
				}
				text, changes := fmt.Sprint(plans[0]), scenario.InState(plans[0], phase.ToChange)
				if err := plans[0].CheckUnchanged(plans[1]); err != nil || strings.Contains(text, "PRIVATE") || strings.Contains(text, "secret: ") {
					t.Errorf("%s %+v: %v\n%s", v.name, o, err, text)
				}
				if changed, _ := v.must(t, w, o); changed != len(changes) {
					t.Errorf("%s %+v: the run changed %d, the plan had %q", v.name, o, changed, changes)
				}
			}
		})
	}
}
