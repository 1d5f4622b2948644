//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	shellwords "github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/templates"
)

const (
	encryptionVerb, tokenVerb = "rotate-encryption-key", "rotate-service-account-key"
	manySecrets               = 1500
)

// rotateEncryptionKey replaces the key for Secrets under clients, kills both runs, and restores an older backup.
func rotateEncryptionKey(t *testing.T) {
	needUndisturbed(t)
	path, store := writeInventory(t, nil, nil), t.TempDir()
	admin := kubeconfigOf(t, path)
	makeSecrets(t, admin)
	contents := func() string {
		return shell(t, "cp-1", "kubectl --kubeconfig /etc/kubernetes/admin.conf -n vault get secrets -o jsonpath='{..data}{..immutable}' | sha256sum")
	}
	before, old := contents(), keyInUse(t)
	older := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, path))
	wantPrinted(t, ha(t, "backup", "list", store), 0, old)
	refusedByAPolicy(t, path)
	ha(t, "certs", encryptionVerb, "--plan", path).want(t, 2)

	ps := startProbes(t, admin, asTheyAre)
	killedThenFinished(t, []killPoint{
		{phase: "restart-again", host: "cp-2", inside: true, after: 3 * time.Second},
		{phase: "rewrite-secrets", inside: true, after: 3 * time.Second},
	}, "certs", encryptionVerb, "-o", "json", path)
	current := keyInUse(t)
	wantPrinted(t, ha(t, "status", path), 0, encryptionVerb+" --finish")
	killedThenFinished(t, []killPoint{{phase: "restart", host: "cp-2"}}, "certs", encryptionVerb, "--finish", "-o", "json", path)
	ps.unnoticed(t, "certs "+encryptionVerb+", and its --finish")
	wantOnly := func(when string) {
		t.Helper()
		for name, keys := range onEach(t, masters, "sed -n 's/.*name: //p' "+templates.EncryptionConfigPath) {
			if keys != current {
				t.Errorf("%s: %s accepts %q, want only %s", when, name, keys, current)
			}
		}
		if now := keyInUse(t); now == old || now != current || contents() != before {
			t.Errorf("%s: the key was %s and is %s, or the Secrets have changed", when, old, now)
		}
	}
	wantOnly("after the rotation")
	// The restore below depends on the copy that apply makes.
	const retired = layout.PreUpgradeRoot + "/encryption-keys.yaml"
	shell(t, "cp-3", "rm -r "+layout.PreUpgradeRoot)
	ha(t, "apply", path).want(t, 0)
	onEach(t, masters[:2], "rm "+retired)
	if mode := shell(t, "cp-3", "stat -c %a "+retired); mode != "600" {
		t.Errorf("the copy of the former key has the mode %s", mode)
	}

	wantPrinted(t, ha(t, "backup", "verify", "--directory", store, path), 0, "Secrets need "+old)
	wantPrinted(t, ha(t, "backup", "objects", "--from", older.Path, "--namespace", "vault", path, "secret/s-0"), 0, "s-0")
	wantPrinted(t, ha(t, "restore", "--confirm", clusterName, "--backup-directory", store, "--from", older.Path, path), 0, encryptionVerb+" --finish")
	if contents() != before {
		t.Error("the restored Secrets differ")
	}
	r := ha(t, "certs", encryptionVerb, "--finish", path)
	r.want(t, 0)
	t.Logf("--finish after the restore: %s\n%s", r.took.Round(time.Second), r.tail())
	wantOnly("after the restore")
	kubectl(t, "delete", "namespace", "vault", "--wait=false")
	wantWhole(t, path, masters, "w-1")
}

// makeSecrets fills the namespace vault. Every tenth Secret is immutable.
func makeSecrets(t *testing.T, kubeconfig string) {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	config.QPS = -1
	secrets := kubernetes.NewForConfigOrDie(config).CoreV1().Secrets("vault")
	kubectl(t, "create", "namespace", "vault")
	var group errgroup.Group
	group.SetLimit(8)
	for i := range manySecrets {
		group.Go(func() error {
			s := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("s-", i)}, Immutable: new(i%10 == 0), StringData: map[string]string{"word": fmt.Sprint("secret ", i)}}
			_, err := secrets.Create(t.Context(), s, metav1.CreateOptions{})
			return err
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
}

// keyInUse reads every Secret from etcd, and names the one key that has encrypted them all.
func keyInUse(t *testing.T) string {
	t.Helper()
	stored := shell(t, "cp-1", shellwords.Quote(etcdctlArgs("get", "--prefix", "/registry/secrets/"))+" | grep -aoE '^(/registry/secrets/|k8s:enc:secretbox:v1:[^:]+:)'")
	var names []string
	for _, found := range regexp.MustCompile(`v1:(.+):`).FindAllStringSubmatch(stored, -1) {
		names = append(names, found[1])
	}
	encrypted, all := len(names), strings.Count(stored, "/registry/")
	if names = slices.Compact(slices.Sorted(slices.Values(names))); len(names) != 1 || encrypted != all {
		t.Fatalf("%d of %d Secrets are encrypted, with %q", encrypted, all, names)
	}
	return names[0]
}

// refusedByAPolicy wants no master restarted while Secrets cannot be updated.
func refusedByAPolicy(t *testing.T, path string) {
	t.Helper()
	const kubectl = "kubectl --kubeconfig /etc/kubernetes/admin.conf "
	const trial = kubectl + "-n vault patch secret s-0 --type merge -p {} --dry-run=server"
	shell(t, "cp-1", kubectl+`create -f - <<EOF
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: frozen}, spec: {
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [secrets]}]},
  validations: [{expression: "false", message: Secrets are frozen}]}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: frozen}, spec: {policyName: frozen, validationActions: [Deny]}}
EOF`)
	awaitOnHost(t, "cp-1", "the policy to apply", "! "+trial)
	ha(t, "certs", encryptionVerb, path).want(t, 3, "vault/s-0", "Secrets are frozen")
	shell(t, "cp-1", kubectl+"delete validatingadmissionpolicybinding/frozen validatingadmissionpolicy/frozen")
	awaitOnHost(t, "cp-1", "the policy to end", trial)
}

// rotateServiceAccountKey replaces that key under clients, kills both runs, and restores an older backup.
func rotateServiceAccountKey(t *testing.T) {
	needUndisturbed(t)
	path, store := writeInventory(t, nil, nil), t.TempDir()
	admin := kubeconfigOf(t, path)
	older := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, path))
	kubectl(t, "run", "early", "--image", echoImage)
	shell(t, "cp-1", `echo '{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, metadata: {name: ci, annotations: {kubernetes.io/service-account.name: default}}}' |
		kubectl --kubeconfig /etc/kubernetes/admin.conf create -f -`)
	kubectl(t, "wait", "--for=condition=Ready", "pod/early", "--timeout=50s")
	inSecret := func() string {
		kubectl(t, "wait", "--for=jsonpath={.data.token}", "secret/ci", "--timeout=50s")
		return kubectl(t, "get", "secret", "ci", "-o", "go-template={{.data.token | base64decode}}")
	}
	inPod := func() string {
		return shell(t, "w-1", "cat /var/lib/kubelet/pods/"+kubectl(t, "get", "pod", "early", "-o", "jsonpath={.metadata.uid}")+"/volumes/*projected/*/token")
	}
	wantTokens := func(when, want string, tokens ...string) {
		t.Helper()
		for i, token := range tokens {
			if got := whoAmI(t, withToken(t, admin, token)); !strings.Contains(got, want) {
				t.Errorf("%s: token %d: want %s, got %s", when, i, want, got)
			}
		}
	}
	pods := func() string {
		return kubectl(t, "get", "pods", "--all-namespaces", "-l", "tier!=control-plane", "-o", "jsonpath={..containerID}")
	}
	old, containers := []string{kubectl(t, "create", "token", "default"), inPod(), inSecret()}, pods()
	ha(t, "certs", tokenVerb, "--plan", path).want(t, 2)

	ps := startProbes(t, admin, asTheyAre)
	killedThenFinished(t, []killPoint{{phase: "restart-again", host: "cp-2", inside: true, after: 3 * time.Second}}, "certs", tokenVerb, "-o", "json", path)
	wantTokens("between the runs", "serviceaccount", append(old, inPod())...)
	wantPrinted(t, ha(t, "status", path), 0, tokenVerb+" --finish")
	ha(t, "certs", tokenVerb, "--finish", path).want(t, 3, "tokens of the old key", "default/ci")
	kubectl(t, "patch", "secret", "ci", "-p", `{"data":{"token":null}}`)
	killedThenFinished(t, []killPoint{{phase: "restart", host: "cp-2"}}, "certs", tokenVerb, "--finish", "-o", "json", path)
	ps.unnoticed(t, "certs "+tokenVerb+", and its --finish")
	wantTokens("after the rotation", "Unauthorized", old...)
	wantTokens("after the rotation", "serviceaccount", kubectl(t, "create", "token", "default"), inPod(), inSecret())
	if now := pods(); now != containers {
		t.Errorf("containers have restarted:\n%s\n%s", containers, now)
	}
	for name, n := range onEach(t, append(slices.Clone(masters), "w-1"), "cd /var/log/pods && cat *_kube-proxy*/*/*.log *_coredns*/*/*.log *_kube-flannel*/*/*.log | grep -c Unauthorized; exit 0") {
		if n != "0" {
			t.Errorf("%s: our pods were rejected %s times", name, n)
		}
	}

	ha(t, "restore", "--confirm", clusterName, "--backup-directory", store, "--from", older.Path, path).want(t, 0)
	wantTokens("after the restore", "Unauthorized", old[0])
	wantWhole(t, path, masters, "w-1")
}

// keysOnNewHosts loses all hosts in the middle of a rotation, which goes on after the restore.
func keysOnNewHosts(t *testing.T) {
	needUndisturbed(t)
	path, store, identity := writeInventory(t, nil, nil), t.TempDir(), filepath.Join(t.TempDir(), "identity")
	id, err := age.GenerateHybridIdentity()
	if err == nil {
		err = os.WriteFile(identity, []byte(id.String()+"\n"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	token := kubectl(t, "create", "token", "default")
	if r := (killPoint{phase: "restart", host: "cp-1"}).kill(t, "certs", tokenVerb, "-o", "json", path); r.code != -1 {
		t.Fatalf("the run was not killed; exit %d\n%s", r.code, r.tail())
	}
	made := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, "--recipient", id.Recipient().String(), path))
	recreate(t, baseHosts...)
	ha(t, "restore", "--confirm", clusterName, "--backup-directory", store, "--from", made.Path, "--identity", identity, path).want(t, 0)
	ha(t, "certs", tokenVerb, "--finish", path).want(t, 3, "the first run was interrupted")
	ha(t, "certs", tokenVerb, path).want(t, 0)
	if got := whoAmI(t, withToken(t, kubeconfigOf(t, path), token)); !strings.Contains(got, "serviceaccount") {
		t.Errorf("a token of the old key: %s", got)
	}
	ha(t, "certs", tokenVerb, "--finish", path).want(t, 0)
	wantWhole(t, path, masters, "w-1")
}

// survivesNewKeys replaces both keys under the database's client.
func (l *ledger) survivesNewKeys(t *testing.T, path string) {
	t.Helper()
	for _, verb := range []string{encryptionVerb, tokenVerb} {
		l.survives(t, "certs "+verb, "certs", verb, path)
		l.survives(t, "certs "+verb+" --finish", "certs", verb, "--finish", path)
	}
	wantBothInstances(t, "with new keys")
}
