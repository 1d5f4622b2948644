//go:build e2e

package e2e

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

// undoWithoutABackup deletes a namespace with its definition, and then one object. Both come back from etcd's own history.
func undoWithoutABackup(t *testing.T) {
	path := withBackupsOff(t)
	undo := []string{"restore", "objects", "--before-deletion", "--backup-directory", t.TempDir(), "-n", "shop", path}
	shop, err := os.ReadFile("testdata/shop.yaml")
	if err != nil {
		t.Fatal(err)
	}
	kubectlShell(t, "$k create namespace shop && $k -n shop wait --for=create serviceaccount/default")
	applyManifest(t, "shop", strings.ReplaceAll(string(shop), "IMAGE", echoImage))
	kubectlShell(t, ownSecret)
	kubectl(t, "-n", "shop", "rollout", "status", "deployment/web", "--timeout=55s")
	kubectl(t, "-n", "shop", "patch", "configmap", "prices", "-p", `{"data":{"tea":"at the last moment"}}`)
	kubectlShell(t, "$k delete namespace/shop --timeout=55s && $k delete crd/databases.example.com")
	wantPrinted(t, ha(t, "backup", "objects", "--deleted", "--directory", t.TempDir(), path), 0, "namespaces/shop")

	wantPrinted(t, ha(t, append(undo, "--plan")...), 2, "as just before the deletion of namespaces shop", "Secret shop/login")
	compactTwice(t) // the plan has saved the history
	ha(t, undo...).want(t, 0)
	kubectl(t, "-n", "shop", "rollout", "status", "deployment/web", "--timeout=55s") // needs its claim bound
	const read = "jsonpath={.items[0].data.password} {.items[1].data.tea}"
	want := "c2hvcC1wYXNzd29yZA== at the last moment"
	if got := kubectl(t, "-n", "shop", "get", "secret/login", "configmap/prices", "-o", read); got != want {
		t.Errorf("the shop has %q, want %q", got, want)
	}

	kubectl(t, "-n", "shop", "delete", "secret/login")
	ha(t, append(undo, "deployment/login")...).want(t, 3, "no deletion of deployment/login", "secrets shop/login")
	ha(t, append(undo, "secret/login")...).want(t, 0)
	if got := kubectl(t, "-n", "shop", "get", "secret/login", "configmap/prices", "-o", read); got != want {
		t.Errorf("the shop has %q, want %q", got, want)
	}
	deleteManifest(t, "shop")
}

// compactTwice does what the API server does in ten minutes.
func compactTwice(t *testing.T) {
	t.Helper()
	for range 2 {
		revision := kubectl(t, "create", "configmap", "compaction", "-o", "jsonpath={.metadata.resourceVersion}")
		kubectl(t, "delete", "configmap", "compaction")
		etcdctl(t, "cp-1", "compaction", "--physical", revision)
	}
}

// theDatabaseIsDeleted loses PostgreSQL's namespace twice. It returns with its rows: at once from etcd's history, and
// after two compactions from the log of changes.
func theDatabaseIsDeleted(t *testing.T) {
	all := prepareTenants(t)
	l := all.install(t, lab.DefaultVersion)
	for volume := range strings.FieldsSeq(kubectl(t, "get", "persistentvolumes", "-o", "name")) {
		kubectl(t, "patch", volume, "-p", `{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}`)
	}
	undo := func(what, source string, meanwhile func(*testing.T)) {
		kubectl(t, "delete", "namespace", ledgerNamespace, "--wait=false")
		awaitWithin(t, "the namespace to be gone", 5*time.Minute, "cp-1",
			`left=$(kubectl --kubeconfig /etc/kubernetes/admin.conf get namespace `+ledgerNamespace+` --ignore-not-found) && [ -z "$left" ]`)
		meanwhile(t)
		r := ha(t, "restore", "objects", "--before-deletion", "--backup-directory", t.TempDir(), "-n", ledgerNamespace, all.inventory(t, lab.DefaultVersion))
		r.want(t, 0, "found the deletion in "+source)
		if strings.Contains(r.stdout+r.stderr, "WITHOUT ITS DATA") {
			t.Errorf("%s: a retained volume was given up:\n%s", what, r.stdout)
		}
		l.checkAfterOutage(t, what+" in "+r.took.Round(time.Second).String())
	}
	undo("undo at once", "the cluster's history", func(*testing.T) {})

	path := all.inventory(t, lab.DefaultVersion)
	err := lab.Await(t.Context(), "the log's first backup", 8*time.Minute, func(context.Context) error {
		if st, _ := statusOf(t, path); st.ScheduledBackups == nil || st.ScheduledBackups.Newest.Path == "" {
			return errors.New("there is none")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	undo("undo after two compactions", "the log of changes", compactTwice)
}
