//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/kube/pki"
)

const hangingWebhook = `apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: hangs}
webhooks:
- name: hangs.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  clientConfig: {url: "https://%s:9443/"}
  rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: ["*"], resources: ["*"]}]
`

// pathFaults leave every component healthy by its own account.
func pathFaults() []causedFault {
	const secret = "/registry/secrets/default/old"
	return []causedFault{
		{name: "a Secret's key is gone", kind: "stored-unreadable", host: "cp-1", says: secret,
			make: func(t *testing.T) {
				etcdctl(t, "cp-1", "put", secret, "k8s:enc:aescbc:v1:gone:0123456789abcdef0123456789abcdef")
				path := writeInventory(t, nil, nil)
				wantNamedAtOnce(t, path, secret)
				ha(t, "reboot", "--plan", path).want(t, 3, "would not get ready again", secret)
			},
			undo: func(t *testing.T) { etcdctl(t, "cp-1", "del", secret) }},
		{name: "etcd is restored by hand on one master", kind: "member-foreign", host: "cp-1", says: "a cluster of its own", answer: "cp-1",
			make: func(t *testing.T) {
				shell(t, "cp-1", "mkdir -p "+keptDir)
				etcdctl(t, "cp-1", "snapshot", "save", keptDir+"/snapshot")
				shell(t, "cp-1", fmt.Sprintf(swapData, "cd "+keptDir+"; etcdutl snapshot restore snapshot --data-dir restored; "+
					"cp -p "+manifestsDir+"etcd.yaml .; sed -i 's|path: /var/lib/etcd$|path: "+keptDir+"/restored|' "+manifestsDir+"etcd.yaml"))
				wantNoForeignData(t)
			},
			undo: runsOn("cp-1", fmt.Sprintf(swapData, "cp -p "+keptDir+"/etcd.yaml "+manifestsDir))},
		{name: "a master has another key for tokens", kind: "master-differs", host: "cp-2", says: "sa.key", answer: "cp-2",
			make: otherTokenKey, undo: runsOn("cp-2", "cp -p "+keptDir+"/sa.* /etc/kubernetes/pki; pkill -x kube-apiserver; pkill -x kube-controller")},
		{name: "a webhook that fails open hangs", kind: "webhook-hangs", says: "hangs.example.com", make: hangWebhook,
			undo: runsKubectl("$k delete --ignore-not-found validatingwebhookconfiguration hangs")},
	}
}

// wantNamedAtOnce gives status one run.
func wantNamedAtOnce(t *testing.T, path, name string) {
	t.Helper()
	if r := ha(t, "status", "--timeout", "15s", path); !strings.Contains(firstCause.FindString(r.stdout), name) {
		t.Errorf("the first status does not name %s:\n%s", name, r.tail())
	}
}

// wantNoForeignData waits until cp-1 serves its own data, and then reads what only the majority has, through the endpoint.
func wantNoForeignData(t *testing.T) {
	const k = "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 5s "
	awaitWithin(t, "a write to the majority", time.Minute, "cp-2", k+"--server https://"+addressOf(t, "cp-2")+":6443 create configmap majority")
	defer shell(t, "cp-2", k+"delete configmap majority")
	awaitWithin(t, "cp-1 to shut its clients out", 2*time.Minute, "cp-1", "iptables -S INPUT | grep -q 'dport 6443 -j REJECT'")
	shell(t, "cp-2", "sleep 3; for i in $(seq 12); do "+k+"get configmap majority || exit; done")
}

func otherTokenKey(t *testing.T) {
	set, err := pki.New(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	shell(t, "cp-2", "mkdir -p "+keptDir+"; cp -p /etc/kubernetes/pki/sa.* "+keptDir)
	for _, f := range set.Files() {
		if strings.Contains(f.Path, "/sa.") {
			put(t, "cp-2", f.Path, f.Content)
		}
	}
	shell(t, "cp-2", "pkill -KILL -x kube-apiserver; systemctl restart kubelet")
}

// hangWebhook has a worker listen, and never accept.
func hangWebhook(t *testing.T) {
	shell(t, "w-1", `systemd-run --quiet --collect --unit hangs perl -MIO::Socket::INET -e `+
		`'my $s = IO::Socket::INET->new(LocalPort => 9443, Listen => 999, ReuseAddr => 1); sleep'`)
	t.Cleanup(func() { shell(t, "w-1", "systemctl stop hangs") })
	address := kubectl(t, "get", "node", "w-1", "-o", `jsonpath={.status.addresses[?(@.type=="InternalIP")].address}`)
	kubectlShell(t, "$k create -f - <<'EOF'\n"+fmt.Sprintf(hangingWebhook, strings.TrimSpace(address))+"EOF\n")
}

// proxyCommandIsTheCause changes no host, so it is no causedFault.
func proxyCommandIsTheCause(t *testing.T) {
	path, home := writeInventory(t, nil, nil), t.TempDir()
	if err := os.Mkdir(filepath.Join(home, ".ssh"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(home, ".ssh", "config"), []byte("ProxyCommand nc %h %p\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)
	r := ha(t, "status", path)
	if cause := firstCause.FindString(r.stdout); !strings.Contains(cause, "ProxyCommand") || strings.Contains(r.stdout, "Power it on") {
		t.Errorf("status says:\n%s", r.stdout)
	}
}
