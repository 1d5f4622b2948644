//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/test/lab"
)

// witness runs the helm program, of which ha-install needs nothing.
type witness struct{ kubeconfig, namespace string }

func (w witness) helm(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "helm", append([]string{"--kubeconfig", w.kubeconfig, "-n", w.namespace}, args...)...).CombinedOutput()
	if err != nil {
		t.Errorf("helm %q: %v\n%s", args, err, out)
	}
	return string(out)
}

func (w witness) says(t *testing.T, command string, texts ...string) {
	t.Helper()
	out := w.helm(t, strings.Fields(command)...)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("helm %s lacks %q:\n%s", command, text, out)
		}
	}
}

// history returns the status of each revision.
func (w witness) history(t *testing.T, release string) string {
	t.Helper()
	var revisions []struct{ Status string }
	if err := yaml.Unmarshal([]byte(w.helm(t, "history", "-o", "json", release)), &revisions); err != nil {
		t.Error(err)
	}
	return strings.NewReplacer("{", "", "}", "", "[", "", "]", "").Replace(fmt.Sprint(revisions))
}

func shopChart() string {
	return filepath.Join(theLab.Root, "provision/software/addonsource/testdata/shop")
}

// passwordsOfShop returns the values that the chart has drawn.
func passwordsOfShop(t *testing.T) string {
	t.Helper()
	return kubectl(t, "-n", "shop", "get", "secrets", "found", "drawn", "once", "-o", "jsonpath={..data.password}")
}

func wantText(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// oneRelease installs a chart, shows it to the helm program, and removes it.
func oneRelease(t *testing.T) {
	forgetAddons(t, []string{"shop"}, "namespace/one-release")
	path := writeInventory(t, nil, func(d document) {
		d.spec()["addons"] = []map[string]any{{"name": "shop", "chart": shopChart(), "namespace": "one-release"}}
	})
	ha(t, "apply", path).want(t, 0)
	w := witness{kubeconfigOf(t, path), "one-release"}
	w.says(t, "status shop", "STATUS: deployed", "REVISION: 1", "The shop says hello.")
	ha(t, "apply", "--drop-addon", "shop", writeInventory(t, nil, nil)).want(t, 0)
	wantText(t, "the releases", w.helm(t, "list", "-q"), "")
}

// helmReleases lets ha-install and the helm program take turns with one release.
func helmReleases(t *testing.T) {
	forgetAddons(t, []string{"shop"}, "namespace/shop", "crd/toys.example.com")
	chart := t.TempDir()
	if err := os.CopyFS(chart, os.DirFS(shopChart())); err != nil {
		t.Fatal(err)
	}
	with := func(values map[string]any) string {
		return writeInventory(t, nil, func(d document) {
			d.spec()["addons"] = []map[string]any{{"name": "shop", "chart": chart, "namespace": "shop", "values": values}}
		})
	}
	inShop := func() string {
		return kubectl(t, "-n", "shop", "get", "configmaps", "-o", "jsonpath={..metadata.name} / {..data.greeting} {..data.more} {..data.release}")
	}
	path := with(map[string]any{"greeting": "first", "given": "first-secret"})
	w := witness{kubeconfigOf(t, path), "shop"}

	// A release of the helm program is continued. What only that revision had goes.
	w.helm(t, "install", "shop", chart, "--create-namespace", "--set", "cache.enabled=true,apiToken=by-hand")
	passwords := passwordsOfShop(t)
	wantPrinted(t, ha(t, "plan", path), 2, "revision 1 (shop 1.0.0, deployed) to revision 2", "ConfigMap shop/cache  is deleted", "+  greeting: first")
	ha(t, "apply", path).want(t, 0)
	wantText(t, "after helm install", inShop(), "kept kube-root-ca.crt migrate settings / first  revision 2, upgrade true")
	wantText(t, "the passwords", passwordsOfShop(t), passwords)
	if n := ha(t, "apply", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("a second apply changed %d steps", n)
	}

	path = with(map[string]any{"greeting": "second", "given": "second-secret", "apiToken": "third-secret"})
	writeDefinition(t, chart, "v1")
	saved := filepath.Join(t.TempDir(), "plan.json")
	r := ha(t, "plan", "--out", saved, path)
	wantPrinted(t, r, 2, "-  greeting: first", "+  greeting: second", "given: (hidden, and changed)", "token=(hidden)", "ConfigMap shop/migrate  is applied as a hook")
	if t.Log(r.stdout); strings.Contains(r.stdout, "-secret") {
		t.Error("the plan shows a secret")
	}
	ha(t, "apply", "--plan", saved, path).want(t, 0)
	w.says(t, "list", "shop-1.0.0", "deployed")
	w.says(t, "status shop", "REVISION: 3", "The shop says second.")
	w.says(t, "get values shop", "greeting: second")
	w.says(t, "get manifest shop", "# Source: shop/templates/objects.yaml", strings.Fields(passwords)[1])
	w.says(t, "get hooks shop", "name: migrate", "name: uninstall", "generateName: test-")
	wantPrinted(t, ha(t, "status", "-o", "wide", path), 0, "shop/shop, revision 3, deployed  ok")

	w.helm(t, "rollback", "shop")
	wantText(t, "after helm rollback", inShop(), "kept kube-root-ca.crt migrate settings / first  revision 2, upgrade true")
	wantPrinted(t, ha(t, "status", path), 0, "addon shop: its Helm release has changed")
	wantPrinted(t, ha(t, "plan", path), 2, "helm may have made it", "+  greeting: second")
	wantText(t, "the passwords", passwordsOfShop(t), passwords)
	w.helm(t, "rollback", "shop", "1") // helm made that one by server-side apply
	w.helm(t, "upgrade", "shop", chart, "--set", "greeting=by-hand,cache.enabled=true")
	writeDefinition(t, chart, "v2")
	ha(t, "apply", path).want(t, 0)
	wantText(t, "after helm upgrade", inShop(), "kept kube-root-ca.crt migrate settings / second token=third-secret revision 7, upgrade true")
	wantText(t, "the definition", kubectl(t, "get", "crd/toys.example.com", "-o", "jsonpath={.spec.names.shortNames[0]}"), "v2")
	wantText(t, "the history", w.history(t, "shop"), strings.Repeat("superseded ", 6)+"deployed")

	w.helm(t, "uninstall", "shop")
	wantText(t, "after helm uninstall", strings.TrimSpace(inShop()), "kept kube-root-ca.crt migrate uninstall /")
	killedInAddons(t, with(map[string]any{"image": echoImage}))
	if history := w.history(t, "shop"); strings.Contains(history, "pending") || !strings.HasSuffix(history, "deployed") {
		t.Errorf("after kills, the history is %s", history)
	}
	ha(t, "apply", "--drop-addon", "shop", writeInventory(t, nil, nil)).want(t, 0)
	wantText(t, "the releases", w.helm(t, "list", "-q"), "")
}

// writeDefinition gives a chart a definition with that short name.
func writeDefinition(t *testing.T, chart, shortName string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(theLab.Root, "provision/software/addonsource/testdata/chart/crds/toys.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	writeChartFiles(t, chart, map[string]string{"crds/toys.yaml": strings.Replace(string(text), "kind: Toy", "kind: Toy, shortNames: ["+shortName+"]", 1)})
}

func writeChartFiles(t *testing.T, chart string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		name = filepath.Join(chart, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// tenantsAsCharts returns the tenants as charts, and the shop, whose every rendering restarts its pod.
func tenantsAsCharts(t *testing.T) []map[string]any {
	t.Helper()
	chart := func(name, manifest string) string {
		text, err := os.ReadFile(tenantFile(manifest))
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		writeChartFiles(t, dir, map[string]string{
			"Chart.yaml": "apiVersion: v2\nversion: 1.0.0\nname: " + name, "objects": string(text), "templates/all.yaml": `{{ .Files.Get "objects" }}`,
		})
		return dir
	}
	return []map[string]any{
		{"name": "storage", "chart": chart("storage", lab.TenantStorage), "namespace": "local-path-storage", "privileged": true},
		{"name": "operator", "chart": chart("operator", lab.TenantOperator)},
		{"name": "database", "chart": chart("database", lab.TenantDatabase), "namespace": ledgerNamespace},
		{"name": "shop", "chart": shopChart(), "namespace": "shop", "values": map[string]any{"image": echoImage}},
	}
}

// chartsOfTheLastRelease has the last release install charts, which it only renders. They become Helm
// releases, and nothing restarts.
func chartsOfTheLastRelease(t *testing.T) {
	released, err := theLab.Released(t.Context(), "a6eb37d", os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	all, charts := prepareTenants(t), tenantsAsCharts(t)
	with := func(addons []map[string]any) string {
		return writeInventory(t, all.hosts, func(d document) { d.spec()["registries"], d.spec()["addons"] = all.registries, addons })
	}
	path := with(charts)
	recreate(t, all.hosts...)
	if out, err := exec.CommandContext(t.Context(), released, "apply", path).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	awaitBothInstances(t)
	l, w := startLedger(t, kubeconfigOf(t, path)), witness{kubeconfigOf(t, path), ledgerNamespace}
	running := func() (text string) {
		for _, namespace := range []string{"local-path-storage", "cnpg-system", ledgerNamespace, "shop"} {
			text += kubectl(t, "-n", namespace, "get", "pods,secrets", "-l", "owner!=helm,!job-name", "-o", "jsonpath={.items[*].metadata.uid} {..restartCount} {.items[*].data}")
		}
		return text
	}
	t.Log("the record:", kubectl(t, "-n", "kube-system", "get", "secret/ha-install-addon-shop", "-o", `go-template={{index .data "record.json" | base64decode}}`))
	before, passwords := running(), passwordsOfShop(t)
	wantPrinted(t, ha(t, "plan", path), 2, "addon shop  becomes a Helm release")
	l.survives(t, "apply with the new program", "apply", path)
	if running() != before {
		t.Error("a pod has restarted, or a Secret has changed")
	}
	w.says(t, "list -A", "storage-1.0.0", "operator-1.0.0", "database-1.0.0", "shop-1.0.0")
	wantText(t, "the history", w.history(t, "database"), "deployed")
	if n := ha(t, "apply", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("a second apply changed %d steps", n)
	}
	wantPrinted(t, ha(t, "status", "-o", "wide", path), 0, "ledger/database, revision 1, deployed")

	charts[3]["values"] = map[string]any{"image": echoImage, "greeting": "changed"}
	l.survives(t, "an upgrade of a chart", "apply", with(charts))
	wantText(t, "the passwords", passwordsOfShop(t), passwords)
	ha(t, "apply", "--drop-addon", "database", "--drop-addon", "shop", with(charts[:2])).want(t, 3, "ledger/ledger-1", "ledger/ledger-2", "--delete-data database")
	l.check(t, "apply without the database")
}

// awaitBothInstances is for the last release, whose apply does not wait for a custom resource.
func awaitBothInstances(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(4 * time.Minute); time.Now().Before(deadline); time.Sleep(time.Second) {
		if kubectl(t, "-n", ledgerNamespace, "get", "pods", "-l", ledgerInstances, "-o", `jsonpath={..conditions[?(@.type=="Ready")].status}`) == "True True" {
			return
		}
	}
	t.Fatal("the database's instances are not ready")
}
