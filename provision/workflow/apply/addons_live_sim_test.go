package apply_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// refuses also demands that nothing has changed.
func (s shop) refuses(all manifests, texts ...string) {
	s.t.Helper()
	before := s.API.Snapshot()
	_, _, err := s.apply(all, addons.Consent{})
	if !errors.As(err, new(*failure.ConflictError)) || s.API.Snapshot() != before {
		s.t.Fatalf("want a refusal without a change, got %v", err)
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			s.t.Errorf("the refusal lacks %q: %v", text, err)
		}
	}
}

func TestAddonsTakeOverOnlyWithConsent(t *testing.T) {
	t.Parallel()
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for owner, marks := range map[string]string{
		"the Helm release shop/theirs": "annotations: {meta.helm.sh/release-name: theirs, meta.helm.sh/release-namespace: shop}",
		"Flux's Kustomization apps":    "labels: {kustomize.toolkit.fluxcd.io/name: apps}",
		"Flux's HelmRelease apps":      "labels: {helm.toolkit.fluxcd.io/name: apps}",
		"Argo CD's application apps":   "annotations: {argocd.argoproj.io/tracking-id: 'apps:/ConfigMap:shop/settings'}",
		"the addon first":              "",
		"":                             "labels: {app.kubernetes.io/instance: apps}",
	} {
		inShopOf(t, start, func(s shop) {
			all := manifests{"first": {password}}
			if s.set("configmaps", "shop", "settings", "metadata: {"+marks+"}"); marks == "" {
				all["first"] = []string{settings}
			}
			s.mustApply(all)
			if all["web"] = []string{settings}; owner != "" {
				s.refuses(all, "ConfigMap shop/settings belongs to "+owner, "with --take-over web")
				if _, _, err := s.apply(all, addons.Consent{TakeOver: []string{"web"}}); err != nil {
					s.t.Fatal(err)
				}
			}
			all["web"] = append(all["web"], "{apiVersion: v1, kind: ConfigMap, metadata: {name: more}}")
			s.mustApply(all)
		})
	}
}

func TestADefinitionDropsFieldsOnlyWithConsent(t *testing.T) {
	t.Parallel()
	with := func(version, fields string) manifests {
		return manifests{"db": {fmt.Sprintf(`{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: databases.example.com, annotations: {ha-install.io/await: 'false'}},
  spec: {versions: [{name: %s, storage: true, schema: {openAPIV3Schema: {properties: {spec: {properties: {%s}}}}}}]}}`, version, fields)}}
	}
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		s.mustApply(with("v1", "size: {}, backup: {}, unused: {}"))
		s.set("databases", "shop", "orders", "spec: {size: 1, backup: daily}")
		s.mustApply(with("v1", "size: {}, backup: {}"))
		s.refuses(with("v2", "size: {}, backup: {}"), "Database shop/orders is stored as v1")
		s.refuses(with("v1", "size: {}"), "Database shop/orders loses spec.backup", "with --delete-data db")
		if _, _, err := s.apply(with("v1", "size: {}"), addons.Consent{DeleteData: []string{"db"}}); err != nil {
			s.t.Error(err)
		}
	})
}

func TestAJobIsMadeAnewOnceItHasFinished(t *testing.T) {
	t.Parallel()
	with := func(word string) manifests {
		return manifests{"db": {
			"{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {a: " + word + "}}",
			"{apiVersion: batch/v1, kind: Job, metadata: {name: load, annotations: {ha-install.io/await: 'false'}}, spec: {template: {spec: {hostname: " + word + "}}}}",
		}}
	}
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		s.mustApply(with("first"))
		s.set("jobs", "shop", "load", "spec: {template: {spec: {hostname: first}}}")
		s.refuses(with("second"), "addon db: Job shop/load: spec.template: field is immutable\n", "kubectl -n shop delete --cascade=orphan job/load")

		s.set("jobs", "shop", "load", "{spec: {template: {spec: {hostname: first}}}, status: {conditions: [{type: Complete, status: 'True'}]}}")
		ctx := s.Begin(s.t.Context(), nil)
		sess := session.Connect(ctx, s.cluster(with("second")), s.dir, s.Dial)
		defer func() { _ = sess.Close() }()
		plan, err := apply.Workflow(apply.Options{}).Plan(ctx, sess, nil)
		if text := fmt.Sprint(plan.Steps); err != nil || !strings.Contains(text, "-  a: first\n+  a: second") || !strings.Contains(text, "Job shop/load is deleted and created anew") {
			s.t.Errorf("the plan is %s, %v", text, err)
		}
		if s.mustApply(with("second")); s.field("jobs", "load", "spec", "template", "spec", "hostname") != "second" {
			s.t.Error("the Job is the old one")
		}
	})
}
