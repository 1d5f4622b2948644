//go:build e2e

package boot

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/stored"
	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/templates"
)

func must(t *testing.T, steps ...func(context.Context) error) {
	t.Helper()
	for _, step := range steps {
		if err := step(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func createPod(ctx context.Context, client kubernetes.Interface, namespace, app string) error {
	meta := metav1.ObjectMeta{Name: "default"}
	_, _ = client.CoreV1().ServiceAccounts(namespace).Create(ctx, &corev1.ServiceAccount{ObjectMeta: meta}, metav1.CreateOptions{}) // it may exist
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: app}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "a", Image: "a"}}}}
	if namespace == metav1.NamespaceSystem {
		pod.Labels = map[string]string{"k8s-app": app}
	}
	_, err := client.CoreV1().Pods(namespace).Create(ctx, pod, metav1.CreateOptions{})
	return err
}

// shopInDeletion backs up an API server with a pod, a webhook that fails closed, and a namespace whose Secret is already gone.
func shopInDeletion(t *testing.T, o Options, id *age.HybridIdentity) backup.Entry {
	t.Helper()
	dir, err := newScratch(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	encryption := templates.EncryptionConfig([templates.EncryptionKeySize]byte{1})
	d := &drill{Options: o, dir: dir, prefix: backup.DefaultPrefix}
	defer d.stop()
	must(t, d.unpack, d.startEtcd, func(context.Context) error { return d.useEncryption(encryption) }, d.startAPI)
	client, create := kubernetes.NewForConfigOrDie(d.config()), metav1.CreateOptions{}
	core, meta := client.CoreV1(), metav1.ObjectMeta{Name: "shop"}
	check := func(_ metav1.Object, err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	check(core.Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: meta}, create))
	check(core.Secrets("shop").Create(t.Context(), &corev1.Secret{ObjectMeta: meta, StringData: map[string]string{"password": "tea"}}, create))
	check(nil, createPod(t.Context(), client, "default", "old"))
	hook := admissionv1.ValidatingWebhook{
		Name: "pods.example.com", SideEffects: new(admissionv1.SideEffectClassNone), AdmissionReviewVersions: []string{"v1"},
		ClientConfig: admissionv1.WebhookClientConfig{Service: &admissionv1.ServiceReference{Namespace: "default", Name: "none"}},
		Rules: []admissionv1.RuleWithOperations{{
			Operations: []admissionv1.OperationType{admissionv1.Create},
			Rule:       admissionv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"pods"}},
		}},
	}
	hooks := &admissionv1.ValidatingWebhookConfiguration{ObjectMeta: meta, Webhooks: []admissionv1.ValidatingWebhook{hook}}
	check(client.AdmissionregistrationV1().ValidatingWebhookConfigurations().Create(t.Context(), hooks, create))
	check(nil, core.Namespaces().Delete(t.Context(), "shop", metav1.DeleteOptions{}))
	check(nil, core.Secrets("shop").Delete(t.Context(), "shop", metav1.DeleteOptions{}))
	return taken(t, d, encryption, id)
}

func TestWhatIsMadeOfARealBackup(t *testing.T) {
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	o := Options{Bundle: bundleFile(t), Scratch: t.TempDir(), Openers: []age.Identity{id}, Tell: func(string) {}}
	o.Backup = shopInDeletion(t, o, id)
	t.Run("the moment before a deletion", func(t *testing.T) { readsTheDeletedSecret(t, o) })
	t.Run("a trial", func(t *testing.T) { holdsWorkloadsBack(t, o) })
}

func readsTheDeletedSecret(t *testing.T, o Options) {
	history := stored.InSnapshot(filepath.Join(o.Backup.Path, backup.SnapshotFile))
	past, err := stored.Scan(t.Context(), history, backup.DefaultPrefix, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	undo, err := past.Undo(objects.Selection{Namespaces: []string{"shop"}})
	if err == nil {
		o.Values, err = undo.Extract(t.Context(), history, backup.DefaultPrefix)
	}
	if err != nil {
		t.Fatal(err)
	}
	var set objects.Set
	err = Serve(t.Context(), o, func(ctx context.Context, config *rest.Config) error {
		source, err := objects.Open(ctx, config)
		if err == nil {
			set, err = objects.Select(ctx, source, undo.Selection())
		}
		return err
	})
	if got := fmt.Sprint(set.Objects, undo.Undone(set)); err != nil || got != "[Namespace shop Secret shop/shop] [namespaces shop]" {
		t.Fatalf("%s, %v", got, err)
	}
	if got := set.Objects[1].Text("data", "password"); got != "dGVh" {
		t.Errorf("the password is %q", got)
	}
}

func holdsWorkloadsBack(t *testing.T, o Options) {
	path, err := restore.ForTrial(t.Context(), o.Backup.Path, t.TempDir(), backup.Expected{})
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(filepath.Dir(path)) // people name backups by relative paths
	o.Backup = backup.Read(filepath.Base(path))
	d := &drill{Options: o, began: time.Now()}
	d.result.Revision = o.Backup.Manifest.Snapshot.Revision
	if d.dir, err = newScratch(o.Scratch); err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(d.dir.path)
	defer d.stop()
	withAdmission := func(ctx context.Context) error { return d.startAPIWith(ctx, nil) }
	must(t, d.unpack, d.restore, d.readSettings, d.openKeys, d.startEtcd, withAdmission, d.count)
	hasPods := slices.ContainsFunc(d.result.Kinds, func(k Kind) bool { return k.Resource == "pods" })
	if err := d.result.Complete(); err != nil || hasPods || d.result.Stored < 100 {
		t.Errorf("%v; %+v", err, d.result)
	}
	client := kubernetes.NewForConfigOrDie(d.config())
	asked := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "asked", Labels: map[string]string{"ha-install.io/trial": "run"}}}
	if _, err := client.CoreV1().Namespaces().Create(t.Context(), asked, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	for pod, starts := range map[string]bool{"default/web": false, "kube-system/external-dns": false, "kube-system/kube-proxy": true, "asked/web": true} {
		namespace, app, _ := strings.Cut(pod, "/")
		err := createPod(t.Context(), client, namespace, app)
		if held := strings.Contains(fmt.Sprint(err), "kubectl label namespace "+namespace); starts != (err == nil) || starts == held {
			t.Errorf("%s: %v", pod, err)
		}
	}
}
