//go:build e2e

package e2e

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
)

// chartAddon installs a chart with a definition and hooks, breaks it, changes it and removes it.
func chartAddon(t *testing.T) {
	with := func(values map[string]any, timeout string) string {
		return writeInventory(t, nil, func(d document) {
			d.spec()["addons"] = []map[string]any{{
				"name": "web", "chart": filepath.Join(theLab.Root, "provision/software/addonsource/testdata/chart"),
				"namespace": "web", "privileged": true, "values": values, "timeout": timeout,
			}}
		})
	}
	wantObjects := func(want string) {
		t.Helper()
		if got := strings.Fields(kubectl(t, "-n", "web", "get", "deployments,toys,configmaps,jobs", "-o", "jsonpath={..metadata.name}")); strings.Join(got, " ") != want {
			t.Errorf("the namespace has %q, want %q", got, want)
		}
	}
	first := with(map[string]any{"image": echoImage, "extra": true}, "2m")
	wantPrinted(t, ha(t, "plan", first), 2, "addon web")
	ps := startProbes(t, kubeconfigOf(t, first), asTheyAre)
	killedInAddons(t, first)
	kubectl(t, "-n", "web", "wait", "--for=condition=Available", "--timeout=0", "deployment/web")
	wantObjects("web ball extra kube-root-ca.crt settings")
	if n := ha(t, "apply", "-o", "json", first).changed(t); n != 0 {
		t.Errorf("a second apply changed %d steps", n)
	}
	ha(t, "apply", with(map[string]any{"image": "no.invalid/image"}, "8s")).want(t, 1, "addon web", "Job web/greet")
	killedInAddons(t, with(map[string]any{"image": echoImage}, "2m"))
	wantObjects("web ball kube-root-ca.crt settings")

	wantPrinted(t, ha(t, "apply", "--drop-addon", "web", writeInventory(t, nil, nil)), 0, "kept CustomResourceDefinition toys.example.com")
	wantObjects("kube-root-ca.crt")
	ps.unnoticed(t, "an addon's life")
	kubectl(t, "delete", "namespace/web", "crd/toys.example.com")
}

// killedInAddons runs apply until it succeeds. It kills each run at the first step or wait of an
// addon that no earlier run has reached.
func killedInAddons(t *testing.T, path string) {
	t.Helper()
	seen := map[string]bool{}
	for kills := 0; ; kills++ {
		r := haWatched(t, func(line string) bool {
			var e event
			if json.Unmarshal([]byte(line), &e) != nil || !strings.Contains(e.Phase, "addon") || e.Kind == "skipped" {
				return false
			}
			awaited, _, _ := strings.Cut(e.Message, ": ")
			at := strings.Join([]string{e.Phase, e.Kind, awaited}, " ")
			if seen[at] {
				return false
			}
			seen[at] = true
			t.Log("killed at", at)
			return true
		}, "apply", "-o", "json", path)
		if r.code != -1 {
			r.want(t, 0)
			if kills < 4 {
				t.Errorf("only %d runs were killed", kills)
			}
			return
		}
	}
}
