//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// ordersAddon has two owners of claims. The test plays the operator of the first.
const ordersAddon = `apiVersion: v1
kind: List
items:
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: stores.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {plural: stores, kind: Store}
    versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns: [{name: Phase, type: string, jsonPath: .status.phase}]
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
- {apiVersion: example.com/v1, kind: Store, metadata: {name: orders}}
- {apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: secret}}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: uninstall, annotations: {helm.sh/hook: pre-delete}}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: orders}
  spec: {storageClassName: orders, capacity: {storage: 1Mi}, accessModes: [ReadWriteOnce], hostPath: {path: /var/tmp}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: web}
  spec:
    replicas: %d
    selector: {matchLabels: {app: web}}
    persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Delete}
    volumeClaimTemplates: [{metadata: {name: data}, spec: {storageClassName: orders, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}]
    template:
      metadata: {labels: {app: web}}
      spec: {terminationGracePeriodSeconds: 0, containers: [{name: web, image: %q, volumeMounts: [{name: data, mountPath: /data}]}]}
`

const operateStore = `uid=$($k -n orders get store orders -o 'jsonpath={.metadata.uid}')
$k -n orders create -f - <<END
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: orders-1, ownerReferences: [{apiVersion: example.com/v1, kind: Store, name: orders, uid: "$uid"}]},
 spec: {storageClassName: none, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
END
$k -n orders patch store orders --subresource status --type merge -p '{"status":{"phase":"Running"}}'`

const deadAPIService = `---
{apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {name: v1.dead.example.com},
 spec: {group: dead.example.com, version: v1, groupPriorityMinimum: 1, versionPriority: 1, service: {namespace: default, name: nothing}}}`

// inventoryWithAddon returns an inventory whose one addon is a manifest.
func inventoryWithAddon(t *testing.T, name, namespace, manifest string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "addon.yaml")
	if err := os.WriteFile(file, []byte(manifest), 0o600); err != nil {
		t.Fatal(err)
	}
	return writeInventory(t, nil, func(d document) {
		d.spec()["addons"] = []map[string]any{{"name": name, "manifest": file, "namespace": namespace}}
	})
}

// forgetAddons removes the records of addons and other objects, also after a failed test.
func forgetAddons(t *testing.T, addons []string, objects ...string) {
	t.Cleanup(func() {
		for _, name := range addons {
			objects = append(objects, "secret/ha-install-addon-"+name)
		}
		kubectl(t, append([]string{"-n", "kube-system", "delete", "--ignore-not-found", "--wait=false"}, objects...)...)
	})
}

// addonData has the real garbage collector delete claims, but only after consent, and only those that the plan names.
func addonData(t *testing.T) {
	forgetAddons(t, []string{"db", "orders"}, "apiservice/v1.dead.example.com", "namespace/orders", "crd/stores.example.com", "pv/orders")
	with := func(name string, replicas int) string {
		return inventoryWithAddon(t, name, "orders", fmt.Sprintf(ordersAddon, replicas, echoImage))
	}
	wantLeft := func(want string) {
		t.Helper()
		if got := kubectl(t, "-n", "orders", "get", "pvc,secrets,configmaps", "-o", "jsonpath={.items[*].metadata.name}"); got != want {
			t.Errorf("the namespace has %q, want %q", got, want)
		}
	}
	operated := false
	haActing(t, func(line string, _ *os.Process) {
		if !operated && strings.Contains(line, "Store orders/orders: it has no status yet") {
			operated = true
			kubectlShell(t, operateStore)
		}
	}, "apply", "-o", "json", with("db", 1)).want(t, 0)
	if !operated {
		t.Fatal("apply did not wait for the custom resource")
	}
	ha(t, "apply", with("db", 0)).want(t, 3, "orders/data-web-0 is deleted, because StatefulSet orders/web is scaled down", "--delete-data db")
	ha(t, "apply", with("orders", 1)).want(t, 0) // a rename
	without := writeInventory(t, nil, nil)
	r := ha(t, "apply", "--yes", without)
	r.want(t, 3, "orders/orders-1 is deleted with its owner Store orders", "orders/data-web-0", "--drop-addon orders --delete-data orders")
	t.Log(r.stderr)

	applyManifest(t, "dead-api", deadAPIService)
	kubectl(t, "wait", "--for=condition=Available=false", "apiservice/v1.dead.example.com")
	ha(t, "plan", "--drop-addon", "orders", without).want(t, 3, "the API dead.example.com/v1 does not answer")
	deleteManifest(t, "dead-api")
	wantLeft("data-web-0 orders-1 login kube-root-ca.crt")

	saved, consent := filepath.Join(t.TempDir(), "plan.json"), []string{"--drop-addon", "orders", "--delete-data", "orders", without}
	r = ha(t, append([]string{"plan", "--out", saved}, consent...)...)
	wantPrinted(t, r, 2, "Store orders/orders  is deleted", "PersistentVolumeClaim orders/orders-1", "PersistentVolumeClaim orders/data-web-0")
	t.Log(r.stdout)
	wantPrinted(t, ha(t, append([]string{"apply", "--plan", saved}, consent...)...), 0, "kept Secret orders/login", "kept PersistentVolume orders")
	kubectl(t, "-n", "orders", "wait", "--for=delete", "pvc/orders-1", "pvc/data-web-0", "--timeout=55s")
	wantLeft("login kube-root-ca.crt")
}

// hopelessAddons has apply give up long before its five minutes, with the cause.
func hopelessAddons(t *testing.T) {
	forgetAddons(t, []string{"hopeless"}, "namespace/hopeless")
	const deployment = `---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s}, spec: {selector: {matchLabels: {app: %[1]s}},
 template: {metadata: {labels: {app: %[1]s}}, spec: {terminationGracePeriodSeconds: 0, %s}}}}`
	for _, row := range []struct{ name, pod, cause string }{
		{"refused", `hostNetwork: true, containers: [{name: c, image: IMAGE}]`, "violates PodSecurity"},
		{"crashes", `containers: [{name: c, image: IMAGE, command: [/no/such/program]}]`, "is in a crash loop"},
	} {
		path := inventoryWithAddon(t, "hopeless", "hopeless", fmt.Sprintf(deployment, row.name, strings.Replace(row.pod, "IMAGE", `"`+echoImage+`"`, 1)))
		var began time.Time
		r := haActing(t, func(line string, _ *os.Process) {
			if began.IsZero() && strings.Contains(line, "its objects to be healthy") {
				began = time.Now()
			}
		}, "apply", "-o", "json", path)
		waited := time.Since(began)
		r.want(t, 1, "Deployment hopeless/"+row.name, row.cause)
		if t.Log(r.stderr, "after", waited); waited > 30*time.Second {
			t.Errorf("%s: apply waited for %s", row.name, waited)
		}
	}
}

// drawnPassword changes a chart's values. The password that the chart draws stays.
func drawnPassword(t *testing.T) {
	forgetAddons(t, []string{"drawn"}, "namespace/drawn")
	secret := func(host string) string {
		ha(t, "apply", writeInventory(t, nil, func(d document) {
			d.spec()["addons"] = []map[string]any{{
				"name": "drawn", "chart": filepath.Join(theLab.Root, "provision/software/addonsource/testdata/drawn"), "namespace": "drawn", "values": map[string]any{"host": host},
			}}
		})).want(t, 0)
		return kubectl(t, "-n", "drawn", "get", "secrets", "login", "key", "-o", `go-template={{range .items}}{{range .data}}{{base64decode .}} {{end}}{{end}}`)
	}
	if first, second := secret("old.test"), secret("new.test"); !strings.Contains(first, "@old.test") || second != strings.Replace(first, "@old.test", "@new.test", 1) {
		t.Errorf("the Secrets had %q, and have %q", first, second)
	}
}

// claimMadeAgain restores a namespace in which something has made a claim again.
func claimMadeAgain(t *testing.T) {
	forgetAddons(t, nil, "namespace/again", "pv/again-old", "pv/again-new")
	const (
		volume = "---\n{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, spec: {capacity: {storage: 1Mi}, accessModes: [ReadWriteOnce], hostPath: {path: /var/tmp}}}\n"
		claim  = "---\n{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: again}, spec: {volumeName: %s, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}\n"
	)
	bound := func() {
		kubectl(t, "-n", "again", "wait", "--for=jsonpath={.status.phase}=Bound", "pvc/data", "--timeout=55s")
	}
	makeClaim := func(on string) {
		kubectlShell(t, "$k apply -f - <<END\n"+fmt.Sprintf(volume+claim, on, on)+"END")
		bound()
	}
	deleteClaim := func(on string) {
		kubectl(t, "-n", "again", "delete", "pvc", "data")
		kubectl(t, "wait", "--for=jsonpath={.status.phase}=Released", "pv/"+on, "--timeout=55s")
	}
	kubectl(t, "create", "namespace", "again")
	makeClaim("again-old")
	path := writeInventory(t, nil, nil)
	restore := []string{"restore", "objects", "--from", backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", t.TempDir(), path)).Path, "-n", "again", path}
	deleteClaim("again-old")
	makeClaim("again-new")
	r := ha(t, restore...)
	r.want(t, 3, "it has the volume again-new, but the backup's data is on again-old", "kubectl -n again delete pvc data")
	t.Log(r.stderr)
	deleteClaim("again-new")
	ha(t, restore...).want(t, 0)
	bound()
	if got := kubectl(t, "-n", "again", "get", "pvc/data", "-o", "jsonpath={.spec.volumeName}"); got != "again-old" {
		t.Errorf("the claim has the volume %s", got)
	}
}
