package apply_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func shopChart(t *testing.T, values map[string]any) inventory.Addon {
	path, err := filepath.Abs("../../software/addonsource/testdata/shop")
	if err != nil {
		t.Fatal(err)
	}
	return inventory.Addon{Name: "shop", Chart: path, Namespace: "shop", Values: values}
}

func (s shop) connect(all ...inventory.Addon) (context.Context, *session.Session) {
	c, ctx := s.cluster(nil), s.Begin(s.t.Context(), nil)
	c.Spec.Addons = all
	return ctx, session.Connect(ctx, c, s.dir, s.Dial)
}

func (s shop) applyCharts(consent addons.Consent, all ...inventory.Addon) (changed int, err error) {
	ctx, sess := s.connect(all...)
	defer sess.Close()
	var run phase.Runner
	err = apply.Workflow(apply.Options{Consent: consent}).Run(ctx, sess, nil, &run)
	return run.Tally().Changed, err
}

func (s shop) mustApplyChart(a inventory.Addon, history string) {
	s.t.Helper()
	if _, err := s.applyCharts(addons.Consent{}, a); err != nil || s.history() != history {
		s.t.Fatalf("the history is %q, want %q; %v", s.history(), history, err)
	}
	if changed, err := s.applyCharts(addons.Consent{}, a); changed > 0 || err != nil {
		s.t.Fatalf("a second apply changed %d steps, %v", changed, err)
	}
}

func (s shop) field(resource, name string, path ...string) any {
	var value any = s.API.Get(resource, "shop", name)
	for _, step := range path {
		fields, _ := value.(map[string]any)
		value = fields[step]
	}
	return value
}

func revisionName(n int) string { return fmt.Sprint("sh.helm.release.v1.shop.v", n) }

// history returns the status of each revision of the release shop.
func (s shop) history() string {
	var all []string
	for n := range 20 {
		if state := s.field("secrets", revisionName(n), "metadata", "labels", "status"); state != nil {
			all = append(all, fmt.Sprint(n, " ", state))
		}
	}
	return strings.Join(all, ", ")
}

func (s shop) passwords() string {
	return fmt.Sprint(s.field("secrets", "found", "data", "password"), s.field("secrets", "drawn", "data", "password"), s.field("secrets", "once", "data", "password"))
}

func (s shop) warnings(a inventory.Addon) string {
	ctx, sess := s.connect(a)
	defer sess.Close()
	return strings.Join(slices.DeleteFunc(status.Collect(ctx, sess).Warnings, func(w string) bool { return !strings.HasPrefix(w, "addon") }), "\n")
}

func TestAChartIsARelease(t *testing.T) {
	t.Parallel()
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		a := shopChart(s.t, nil)
		if got := s.warnings(a); !strings.Contains(got, "addon shop: it is not installed") {
			s.t.Errorf("before apply, status says %q", got)
		}
		s.mustApplyChart(a, "1 deployed")
		passwords := s.passwords()
		if got := s.warnings(a); got != "" || strings.Contains(passwords, "nil") || s.field("secrets", "found", "metadata", "annotations", "meta.helm.sh/release-name") != "shop" {
			s.t.Errorf("status says %q; the passwords are %s", got, passwords)
		}

		a.Values = map[string]any{"greeting": "new", "given": "hunter2"}
		ctx, sess := s.connect(a)
		defer sess.Close()
		plan, err := apply.Workflow(apply.Options{}).Plan(ctx, sess, nil)
		if text := fmt.Sprint(plan.Steps); err != nil || !strings.Contains(text, "+  greeting: new") || strings.Contains(text, "hunter2") || strings.Contains(text, "is deleted") {
			s.t.Fatalf("the plan is %s, %v", text, err)
		}
		if err := apply.Workflow(apply.Options{}).Run(ctx, sess, &plan, &phase.Runner{}); err != nil || s.history() != "1 superseded, 2 deployed" {
			s.t.Fatalf("the history is %s, %v", s.history(), err)
		}
		if got := s.field("configmaps", "settings", "data", "release"); got != "revision 2, upgrade true" || s.passwords() != passwords {
			s.t.Errorf("the chart saw %v; the passwords were %s, and are %s", got, passwords, s.passwords())
		}

		a.Values = map[string]any{"database": true}
		s.API.Fail("PATCH databases", http.StatusForbidden)
		if _, err := s.applyCharts(addons.Consent{}, a); err == nil || s.history() != "1 superseded, 2 deployed, 3 failed" || !strings.Contains(s.warnings(a), "Database shop/orders: it is missing") {
			s.t.Fatalf("the history is %s, %v; status says %q", s.history(), err, s.warnings(a))
		}
		s.mustApplyChart(a, "1 superseded, 2 superseded, 3 failed, 4 deployed")

		s.makeClaims()
		if _, err := s.applyCharts(addons.Consent{}, shopChart(s.t, nil)); !errors.As(err, new(*failure.ConflictError)) || strings.Contains(s.history(), "5") {
			s.t.Errorf("without the database, the history is %s, %v", s.history(), err)
		}
		if _, err := s.applyCharts(addons.Consent{Drop: []string{"shop"}, DeleteData: []string{"shop"}}); err != nil || s.has() != "kept drawn found once" {
			s.t.Errorf("the shop has %q, %v", s.has(), err)
		}
	})
}

func TestAReleaseThatWasLeftPendingGoesOn(t *testing.T) {
	t.Parallel()
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		s.API.Fail("PUT secrets", http.StatusForbidden)
		if _, err := s.applyCharts(addons.Consent{}, shopChart(s.t, nil)); err == nil || s.history() != "1 pending-install" {
			s.t.Fatalf("the history is %s, %v", s.history(), err)
		}
		s.mustApplyChart(shopChart(s.t, nil), "1 failed, 2 deployed")
		for n := range 9 {
			if _, err := s.applyCharts(addons.Consent{}, shopChart(s.t, map[string]any{"unused": n})); err != nil {
				s.t.Fatal(err)
			}
		}
		if got := s.history(); !strings.HasPrefix(got, "2 superseded") || !strings.HasSuffix(got, "10 superseded, 11 deployed") {
			s.t.Errorf("the history is %s", got)
		}
	})
}

// After helm uninstall and helm install, the release has the number that apply has recorded.
func TestAReleaseThatHelmInstalledAgainIsUpgraded(t *testing.T) {
	t.Parallel()
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		a := shopChart(s.t, nil)
		s.mustApplyChart(a, "1 deployed")
		s.set("secrets", "shop", revisionName(1), fmt.Sprintf(`{metadata: {labels: {owner: helm, name: shop, version: "1", status: deployed}}, data: {release: %q}}`,
			s.field("secrets", revisionName(1), "data", "release")))
		s.set("configmaps", "shop", "settings", "data: {greeting: by-hand}")
		if got := s.warnings(a); !strings.Contains(got, "its Helm release has changed") {
			s.t.Errorf("status says %q", got)
		}
		s.mustApplyChart(a, "1 superseded, 2 deployed")
		if got := s.field("configmaps", "settings", "data", "greeting"); got != "hello" {
			s.t.Errorf("the greeting is %v", got)
		}
	})
}

// The record is that of a6eb37d for this chart, these values and this minor of Kubernetes. Its digest covers the chart's files.
func TestAChartThatWasOnlyRenderedIsTakenOver(t *testing.T) {
	t.Parallel()
	record, err := os.ReadFile("testdata/addon-record-a6eb37d.json")
	if err != nil {
		t.Fatal(err)
	}
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		s.set("secrets", "kube-system", "ha-install-addon-shop", fmt.Sprintf("{metadata: {labels: {ha-install.io/record: addon}}, stringData: {record.json: %q}}", record))
		for _, name := range []string{"found", "drawn", "once"} {
			s.set("secrets", "shop", name, "stringData: {password: old}")
		}
		s.set("configmaps", "shop", "settings", "data: {rendered: earlier}")
		s.set("configmaps", "shop", "kept", "{}")
		s.set("deployments", "shop", "shop", "spec: {template: {metadata: {annotations: {restart: earlier}}}}")
		content := func() string {
			return fmt.Sprint(s.passwords(), s.field("secrets", "drawn", "data"), s.field("configmaps", "settings", "data"), s.field("deployments", "shop", "spec"), s.API.Names("configmaps"))
		}
		before := content()
		s.mustApplyChart(shopChart(s.t, map[string]any{"image": "ha-install.test/echo:3"}), "1 deployed")
		if content() != before || s.field("deployments", "shop", "metadata", "labels", "app.kubernetes.io/managed-by") != "Helm" {
			s.t.Errorf("the shop had %s, and has %s", before, content())
		}
	})
}

func TestAChartMayBeTooLargeForItsRelease(t *testing.T) {
	t.Parallel()
	var noise strings.Builder
	for noise.Len() < 2<<20 {
		noise.WriteString(rand.Text())
	}
	chart := t.TempDir()
	if err := os.CopyFS(chart, fstest.MapFS{
		"Chart.yaml":       {Data: []byte("apiVersion: v2\nname: shop\nversion: 1.0.0")},
		"noise":            {Data: []byte(noise.String())},
		"templates/a.yaml": {Data: []byte(settings)},
	}); err != nil {
		t.Fatal(err)
	}
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		s.mustApplyChart(inventory.Addon{Name: "shop", Chart: chart, Namespace: "shop"}, "1 deployed")
		if size := len(fmt.Sprint(s.field("secrets", revisionName(1), "data"))); size > 1<<20 {
			s.t.Errorf("the release has %d bytes", size)
		}
	})
}
