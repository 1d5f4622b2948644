package apply_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func withIssuer(c *inventory.Cluster, url string) *inventory.Cluster {
	changed := *scenario.WithoutCA(c)
	changed.Spec.Authentication.JWT = []inventory.JWTAuthenticator{{
		Issuer:        inventory.Issuer{URL: url, Audiences: []string{"kubernetes"}},
		ClaimMappings: inventory.ClaimMappings{Username: inventory.PrefixedClaim{Expression: "claims.sub"}},
	}}
	return &changed
}

func wantIssuer(t *testing.T, w *sim.World, c *inventory.Cluster, url string) {
	t.Helper()
	for _, ih := range c.ControlPlanes() {
		files := w.Host(ih.Name).Files
		if _, left := files[apply.PreviousAuthentication]; left || !strings.Contains(string(files[templates.AuthenticationPath].Content), url) {
			t.Errorf("%s: previous file left: %t; want %s in\n%s", ih.Name, left, url, files[templates.AuthenticationPath].Content)
		}
	}
}

func TestApplyReloadsAuthentication(t *testing.T) {
	t.Parallel()
	const url = "https://login.example.com"
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, good, bad := scenario.InstalledState(t, c, c), withIssuer(c, url), withIssuer(c, "https://login.invalid")
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		plan := fmt.Sprint(scenario.ComparePlan(t.Context(), t, "a new issuer", w, good, dirs[0]))
		if strings.Count(plan, "+    url: "+url) != 3 || strings.Contains(plan, "sysctl") {
			t.Errorf("want only the file's diff for each node in the plan: %s", plan)
		}
		var order []string
		for _, call := range w.Trace() {
			switch {
			case call.Writes && strings.Contains(call.Name, "systemctl"):
				t.Errorf("%s: %s", call.Host, call.Name)
			case call.Writes && strings.Contains(call.Name, templates.AuthenticationPath):
				order = append(order, call.Host+" written")
			case call.Name == "GET /metrics":
				order = append(order, call.Host+" proven")
			}
		}
		if want := []string{"cp-1 written", "cp-1 proven", "cp-2 written", "cp-2 proven", "cp-3 written", "cp-3 proven"}; !slices.Equal(order, want) {
			t.Errorf("got %q, want %q", order, want)
		}
		wantIssuer(t, w, c, url)

		for _, interrupted := range []bool{false, true} {
			if h := w.Host("cp-1"); interrupted { // after the upload, before the proof
				file, _ := templates.AuthenticationFile(bad)
				h.Put(apply.PreviousAuthentication, 0o600, string(h.Files[file.Path].Content))
				h.Put(file.Path, file.Mode, string(file.Content))
			}
			if _, err := scenario.ApplyChanges(t.Context(), w, bad, dirs[0]); err == nil || !strings.Contains(err.Error(), "logs kube-apiserver-cp-1") {
				t.Errorf("an issuer that does not answer, interrupted %t: %v", interrupted, err)
			}
			wantIssuer(t, w, c, url)
		}
		if changed, err := scenario.ApplyChanges(t.Context(), w, good, dirs[0]); err != nil || len(changed) > 0 {
			t.Errorf("a second apply changed %q, error %v", changed, err)
		}
	})
}
