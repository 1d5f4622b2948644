package restore_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// livedIn runs f on an installed cluster. backUp takes a backup with its objects, and returns the path.
func livedIn(t *testing.T, f func(t *testing.T, w *sim.World, backUp func(snapshot.Options) string)) {
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.SnapshotObjects = true
		f(t, w, func(o snapshot.Options) string {
			b, err := scenario.BackUp(t.Context(), w, c, o, nil, nil)
			if err != nil {
				t.Fatal(err)
			}
			return b.Path
		})
	})
}

func wantRefusal(t *testing.T, w *sim.World, run func() error, texts ...string) {
	t.Helper()
	before := w.Snapshot(nil)
	err := run()
	for _, text := range texts {
		if !errors.As(err, new(*failure.ConflictError)) || !strings.Contains(err.Error(), text) {
			t.Errorf("want a refusal with %q, got %v", text, err)
		}
	}
	if w.Snapshot(nil) != before {
		t.Error("the refusal changed hosts")
	}
}

func restoreOf(t *testing.T, w *sim.World, c *inventory.Cluster, o restore.Options, said *strings.Builder) func() error {
	return func() error {
		_, err := scenario.RestoreAll(t.Context(), w, scenario.WithoutCA(c), "", o, nil, func(e phase.Event) { said.WriteString(e.Message + "\n") })
		return err
	}
}

func replaceKey(w *sim.World, masters ...string) {
	for _, name := range masters {
		w.Host(name).Put(templates.EncryptionConfigPath, 0o600, string(templates.EncryptionConfig([templates.EncryptionKeySize]byte{7})))
	}
}

func TestRestoreComparesTheKeys(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	t.Run("by the Secrets of a backup without keys", func(t *testing.T) {
		livedIn(t, func(t *testing.T, w *sim.World, backUp func(snapshot.Options) string) {
			w.API.Set("secrets", "default", "db", corev1.Secret{StringData: map[string]string{"password": "hush"}})
			run := restoreOf(t, w, c, restore.Options{From: backUp(scenario.BackupsIn(w))}, new(strings.Builder))
			old := string(w.Host("cp-2").Files[templates.EncryptionConfigPath].Content)
			replaceKey(w, "cp-2", "cp-3")
			wantRefusal(t, w, run, "another key than that on cp-2, cp-3\n", "do not decrypt 1 of its 1 Secrets", templates.EncryptionConfigPath)

			_, providers, _ := strings.Cut(old, "providers:\n") // as the error advises
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				replaceKey(w, name)
				w.Host(name).Put(templates.EncryptionConfigPath, 0o600, string(w.Host(name).Files[templates.EncryptionConfigPath].Content)+providers)
			}
			if err := run(); err != nil {
				t.Error(err)
			}
		})
	})
	t.Run("by the keys of a backup without Secrets", func(t *testing.T) {
		seal, identity := scenario.NewSeal(t)
		openers, err := backup.LoadIdentities(identity, "")
		if err != nil {
			t.Fatal(err)
		}
		livedIn(t, func(t *testing.T, w *sim.World, backUp func(snapshot.Options) string) {
			o := restore.Options{From: backUp(snapshot.Options{Directory: t.TempDir(), Seal: seal}), Openers: openers}
			replaceKey(w, "cp-1", "cp-2", "cp-3")
			wantRefusal(t, w, restoreOf(t, w, c, o, new(strings.Builder)), "another key than that on cp-1, cp-2, cp-3\n", "age --decrypt")
		})
	})
	t.Run("in recover", func(t *testing.T) {
		livedIn(t, func(t *testing.T, w *sim.World, backUp func(snapshot.Options) string) {
			w.API.Set("secrets", "default", "db", corev1.Secret{})
			backUp(scenario.BackupsIn(w))
			w.MayLoseQuorum = true
			for _, ih := range c.ControlPlanes() {
				w.LoseData(ih.Name)
				replaceKey(w, ih.Name)
			}
			wantRefusal(t, w, func() error {
				_, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), "", w.Dial, recovery.Options{Way: recovery.WayBackup}, nil, nil)
				return err
			}, "encrypted with another key")
		})
	})
}

func TestRestoreLooksAtNodesThatTheInventoryLacks(t *testing.T) {
	t.Parallel()
	livedIn(t, func(t *testing.T, w *sim.World, backUp func(snapshot.Options) string) {
		var said strings.Builder
		w.API.Set("nodes", "", "w-8", corev1.Node{})
		run := restoreOf(t, w, clusters.Prod(), restore.Options{From: backUp(scenario.BackupsIn(w))}, &said)
		w.API.Set("nodes", "", "w-9", corev1.Node{})
		wantRefusal(t, w, run, "the inventory lacks: w-9 (not ready)\n", "joined after the backup", "kubectl delete node w-9")
		w.API.Remove("nodes", "", "w-9")
		if err := run(); err != nil || !strings.Contains(said.String(), "unlisted  w-8") {
			t.Errorf("%v\n%s", err, &said)
		}
	})
}

func TestRestoreRepairsNodesThatJoinedAfterTheBackup(t *testing.T) {
	t.Parallel()
	livedIn(t, func(t *testing.T, w *sim.World, backUp func(snapshot.Options) string) {
		joined := []string{"cp-3", "w-1"}
		for _, name := range joined { // a simulated restore leaves the objects as they are
			w.API.Remove("nodes", "", name)
		}
		if err := restoreOf(t, w, clusters.Prod(), restore.Options{From: backUp(scenario.BackupsIn(w))}, new(strings.Builder))(); err != nil {
			t.Fatal(err)
		}
		for _, name := range joined {
			n := w.API.Get("nodes", "", name)
			if w.Host(name).Bridge != n["metadata"].(kubeapi.Object)["uid"] {
				t.Errorf("%s has the pod network of its former Node", name)
			}
			if name == "cp-3" && strings.Count(fmt.Sprint(n), "node-role.kubernetes.io/control-plane") != 2 {
				t.Errorf("cp-3 lacks its role or taint: %v", n)
			}
		}
	})
}

func withPrefix(c *inventory.Cluster) *inventory.Cluster {
	c.Spec.Kubeadm.ClusterConfiguration = map[string]any{"apiServer": map[string]any{"extraArgs": []any{map[string]any{"name": "etcd-prefix", "value": "/prod"}}}}
	return c
}

func TestRestoreToNewHostsWithAnotherEtcdPrefix(t *testing.T) {
	t.Parallel()
	c, dir := withPrefix(scenario.NewHostsCluster(t)), scenario.BaseDirs(t)[0]
	lost := scenario.LoseAll(t, withPrefix(clusters.Prod()), dir)
	start, plain := lost.Onto(t, c), scenario.NewHostsCluster(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		wantRefusal(t, w, func() error {
			_, err := scenario.RestoreAll(t.Context(), w, plain, dir, lost.Options, nil, nil)
			return err
		}, "under the etcd-prefix /prod, but the inventory has /registry")
		if _, err := scenario.RestoreAll(t.Context(), w, c, dir, lost.Options, nil, nil); err != nil || lost.NotRestored(w, c) != "" {
			t.Errorf("%v; %s", err, lost.NotRestored(w, c))
		}
	})
}

func addWebhook(w *sim.World) {
	w.API.Set("validatingwebhookconfigurations", "", "policy", admissionv1.ValidatingWebhookConfiguration{Webhooks: []admissionv1.ValidatingWebhook{{
		Name:            "policy.example.com",
		ClientConfig:    admissionv1.WebhookClientConfig{Service: &admissionv1.ServiceReference{Namespace: "policy", Name: "policy"}},
		MatchConditions: []admissionv1.MatchCondition{{Name: "the-users-own", Expression: "true"}},
	}}})
}

func TestRestoreToNewHostsWithAWebhookStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dir := scenario.NewHostsCluster(t), scenario.BaseDirs(t)[0]
	const kind = "validatingwebhookconfigurations"
	webhooks := func(w *sim.World) string { return fmt.Sprint(w.API.Get(kind, "", "policy")["webhooks"]) }
	var inBackup string
	lost := scenario.LoseAll(t, clusters.Prod(), dir, func(w *sim.World) {
		addWebhook(w)
		inBackup = webhooks(w)
	})
	scenario.Workflow{
		Name: "restore with a webhook", Cluster: c, Start: lost.Onto(t, c), About: scenario.NotTheLock,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RestoreAll(ctx, w, c, dir, lost.Options, cut, func(e phase.Event) {
				needed := e.Kind == phase.Started && (e.Phase == "lost-nodes" || e.Phase == "join" || e.Phase == "try-controllers")
				if now := webhooks(w); needed && (!strings.Contains(now, `"kube-system", "policy"]`) || !strings.Contains(now, "the-users-own")) {
					t.Errorf("at %s, the webhook is %s", e.Phase, now)
				}
			})
			return err
		},
		Wrong: func(w *sim.World) string {
			if now := webhooks(w); now != inBackup {
				return "the webhook is " + now
			}
			for _, ih := range c.ControlPlanes() { // otherwise the webhook's pod lands on a master
				if flags := w.Host(ih.Name).RegisteredWith; !strings.Contains(flags, "--register-with-taints=node-role.kubernetes.io/control-plane:NoSchedule") {
					return ih.Name + " registered with " + flags
				}
			}
			return lost.NotRestored(w, c)
		},
	}.Everywhere(t)
}

// A webhook whose pod has not started rejects dry runs too, so the plan would keep the restore from resuming.
func TestAResumedRestoreTriesNoWriteBeforeTheBypass(t *testing.T) {
	t.Parallel()
	c, dir := scenario.NewHostsCluster(t), scenario.BaseDirs(t)[0]
	lost := scenario.LoseAll(t, clusters.Prod(), dir, addWebhook)
	start := lost.Onto(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		_, err := scenario.RestoreAll(ctx, w, c, dir, lost.Options, nil, func(e phase.Event) {
			if e.Kind == phase.Finished && e.Phase == "restore-webhooks" {
				kill()
			}
		})
		if !errors.Is(err, context.Canceled) {
			t.Fatalf("the run was not killed: %v", err)
		}
		_, err = scenario.PlanBy(t.Context(), t, w, c, dir, func(ctx context.Context, s *session.Session) (session.Plan, error) {
			return restore.Workflow(lost.Options).Plan(ctx, s, nil)
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, call := range w.Trace() {
			if strings.HasSuffix(call.Name, "(dry run)") {
				t.Errorf("the plan tried %s", call.Name)
			}
		}
	})
}
