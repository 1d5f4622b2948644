package verb

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const (
	chartYAML = "{apiVersion: v2, name: shop, version: 1.0.0}"
	sopsYAML  = "password: ENC[AES256_GCM,data:AA]\nsops:\n  mac: ENC[AES256_GCM,data:AA]\n"
)

// withSOPS installs a sops that decrypts every file to the same text.
func withSOPS(t *testing.T, plain string) {
	program := filepath.Join(t.TempDir(), "sops")
	putFile(t, program+".out", plain)
	if err := os.WriteFile(program, []byte("#!/bin/sh\ncat \"$0.out\"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", filepath.Dir(program)+":"+os.Getenv("PATH"))
}

func TestAValueThatTheAPIQuotesStaysOutOfTheJournals(t *testing.T) {
	t.Setenv("SHOP_PIN", "80417723")
	dir, c := scenario.BaseDirs(t)[0], scenario.WithoutCA(clusters.Prod())
	putFile(t, dir+"/chart/Chart.yaml", chartYAML)
	putFile(t, dir+"/chart/templates/pin.yaml", "apiVersion: v1\nkind: Secret\nmetadata: {name: pin}\nstringData:\n  pin: {{ .Values.pin }}\n")
	c.Spec.Addons = []inventory.Addon{{Name: "shop", Namespace: "shop", Chart: "chart", ValuesFromEnv: map[string]string{"pin": "SHOP_PIN"}}}
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		ctx := w.Begin(t.Context(), nil)
		s := session.Connect(ctx, c, dir, w.Dial)
		defer func() { _ = s.Close() }()
		err := apply.Workflow(apply.Options{}).Run(ctx, s, nil, &phase.Runner{})
		for _, master := range c.ControlPlanes() {
			journals := fmt.Sprint(w.Host(master.Name).Journals)
			if !strings.Contains(journals, "{Value:(hidden)}") || strings.Contains(journals, "0417723") {
				t.Errorf("the journal of %s has the value, or lacks the error %v", master.Name, err)
			}
		}
	})
}

func TestAValueThatASchemaQuotesIsNotPrinted(t *testing.T) {
	withMirror(t)
	t.Setenv("SHOP_PASSWORD", `Kx4 isn't "fit" Kx4`)
	withSOPS(t, "word: Kx4-from-sops\npin: 91528834\n")
	file := writeInventory(t, func(s string) string {
		return s + "  addons: [{name: shop, chart: chart, valuesFile: v.yaml, valuesFromEnv: {phrase: SHOP_PASSWORD}}]\n"
	})
	dir := filepath.Dir(file)
	putFile(t, dir+"/v.yaml", sopsYAML)
	putFile(t, dir+"/chart/Chart.yaml", chartYAML)
	putFile(t, dir+"/chart/values.schema.json", `{"properties": {"word": {"pattern": "^a$"}, "phrase": {"pattern": "^a$"}, "pin": {"maximum": 9}}}`)
	for _, line := range []string{"bundle create --kubernetes 1.38 --inventory", "validate", "validate -o json"} {
		code, out, errOut := run(t, "", append(strings.Fields(line), file)...)
		all := strings.ReplaceAll(out+errOut, ",", "")
		if code == 0 || !strings.Contains(all, "phrase") || strings.Contains(all, "Kx4") || strings.Contains(all, "1528834") {
			t.Errorf("%s: exit code %d: %s%s", line, code, out, errOut)
		}
	}
}
