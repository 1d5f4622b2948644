//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// ownSecret gives the shop's Secret an owner, as an operator would.
const ownSecret = `$k wait --for=condition=Established crd/databases.example.com
uid=$(echo '{"apiVersion":"example.com/v1","kind":"Database","metadata":{"name":"orders"}}' | $k -n shop create -f - -o 'jsonpath={.metadata.uid}')
$k -n shop patch secret login -p '{"metadata":{"ownerReferences":[{"apiVersion":"example.com/v1","kind":"Database","name":"orders","controller":true,"uid":"'$uid'"}]}}'`

// oneNamespace deletes a namespace, and brings it back from a backup.
func oneNamespace(t *testing.T) {
	path, store := writeInventory(t, nil, nil), t.TempDir()
	shop, err := os.ReadFile("testdata/shop.yaml")
	if err != nil {
		t.Fatal(err)
	}
	// Otherwise kubectl and the controller both create the default ServiceAccount.
	kubectlShell(t, "$k create namespace shop && $k -n shop wait --for=create serviceaccount/default")
	applyManifest(t, "shop", strings.ReplaceAll(string(shop), "IMAGE", echoImage))
	kubectlShell(t, ownSecret)
	wantShop := func() {
		t.Helper()
		kubectl(t, "-n", "shop", "rollout", "status", "deployment/web", "--timeout=55s") // needs its claim bound
		got := kubectl(t, "-n", "shop", "get", "secret/login", "sa/default", "pvc/data", "svc/web", "job/export", "-o",
			"jsonpath={.items[0].data.password} {.items[1].imagePullSecrets[0].name} {.items[2].spec.volumeName} {.items[3].spec.ports[0].nodePort} {.items[4].spec.suspend}")
		if want := "c2hvcC1wYXNzd29yZA== login shop 30081 true"; got != want {
			t.Errorf("the shop has %q, want %q", got, want)
		}
	}
	wantShop()
	from := []string{"--from", backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, path)).Path, "-n", "shop", path}
	restore := append([]string{"restore", "objects"}, from...)
	kubectl(t, "create", "configmap", "since-the-backup")
	lose := func() { kubectlShell(t, "$k delete crd/databases.example.com namespace/shop --timeout=55s") }
	lose()

	if *long {
		file := filepath.Join(store, "shop.yaml")
		wantPrinted(t, ha(t, append([]string{"backup", "objects", "--file", file}, from...)...), 0, "Deployment", "Database")
		manifests, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		put(t, "cp-1", "/root/exported.yaml", manifests)
		kubectlShell(t, "$k apply -f /root/exported.yaml || { sleep 2; $k apply -f /root/exported.yaml; }; rm /root/exported.yaml") // kubectl does not wait for a definition
		wantShop()
		lose()
		wantPrinted(t, ha(t, append(restore, "--plan")...), 2, "Secret shop/login", "PersistentVolume shop")
		killPoint{phase: "objects", inside: true, after: 150 * time.Millisecond}.kill(t, append(restore, "-o", "json")...)
		time.Sleep(time.Second) // until the hosts have released the lock
	}
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	r := ha(t, restore...)
	r.want(t, 0)
	ps.unnoticed(t, "restore objects")
	t.Log(r.stdout, "took", r.took.Round(100*time.Millisecond))
	wantShop()
	kubectlShell(t, `[ "$($k -n shop get secret login -o 'jsonpath={..ownerReferences[0].uid}')" = "$($k -n shop get database orders -o 'jsonpath={.metadata.uid}')" ]`)

	if *long {
		wantPrinted(t, ha(t, append(restore, "--plan")...), 0, "nothing to do")
		kubectl(t, "-n", "shop", "patch", "configmap", "prices", "-p", `{"data":{"tea":"4"}}`)
		wantPrinted(t, ha(t, restore...), 0, "kept ConfigMap shop/prices")
		ha(t, append(restore, "--overwrite", "cm/prices")...).want(t, 0)
		kubectlShell(t, "$k -n shop get configmap prices -o yaml | grep 'tea: .3'")
	}
	kubectl(t, "delete", "configmap", "since-the-backup")
	deleteManifest(t, "shop")
}

// wantPrinted is result.want for standard output.
func wantPrinted(t *testing.T, r result, code int, texts ...string) {
	t.Helper()
	r.want(t, code)
	wantSaid(t, r, texts...)
}
