package apply_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const (
	settings = "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}"
	password = "{apiVersion: v1, kind: Secret, metadata: {name: password}}"
	database = "{apiVersion: example.com/v1, kind: Database, metadata: {name: orders}}"
	network  = "{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: cni, annotations: {ha-install.io/await: 'false'}}, spec: {template: {spec: {volumes: [{name: c, hostPath: {path: /etc/cni/net.d/}}]}}}}"
)

func statefulSet(replicas int, policy string) string {
	return fmt.Sprintf(`{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: web}, spec: {replicas: %d, updateStrategy: {type: OnDelete},
  persistentVolumeClaimRetentionPolicy: {%s: Delete}, volumeClaimTemplates: [{metadata: {name: data}}]}}`, replicas, policy)
}

// manifests are the objects of addons, by name.
type manifests map[string][]string

// shop is a running cluster with the namespace shop.
type shop struct {
	*sim.World
	t   *testing.T
	dir string
}

func inShopOf(t *testing.T, start *sim.State, test func(shop)) {
	dir := scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		s := shop{start.World(t, scenario.WithoutCA(clusters.Prod())), t, dir}
		s.API.Set("namespaces", "", "shop", map[string]any{})
		test(s)
	})
}

func (s shop) cluster(all manifests) *inventory.Cluster {
	c := scenario.WithoutCA(clusters.Prod())
	for name, objects := range all {
		file := filepath.Join(s.t.TempDir(), "addon.yaml")
		if err := os.WriteFile(file, []byte("---\n"+strings.Join(objects, "\n---\n")), 0o600); err != nil {
			s.t.Fatal(err)
		}
		c.Spec.Addons = append(c.Spec.Addons, inventory.Addon{Name: name, Manifest: file, Namespace: "shop", Timeout: "2m"})
	}
	return c
}

func (s shop) apply(all manifests, consent addons.Consent) (phase.Tally, string, error) {
	ctx := s.Begin(s.t.Context(), nil)
	sess := session.Connect(ctx, s.cluster(all), s.dir, s.Dial)
	defer sess.Close()
	var said []string
	run := phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Notice {
			said = append(said, e.Message)
		}
	}}
	err := apply.Workflow(apply.Options{Consent: consent}).Run(ctx, sess, nil, &run)
	return run.Tally(), strings.Join(said, "\n"), err
}

func (s shop) mustApply(all manifests) {
	s.t.Helper()
	if _, _, err := s.apply(all, addons.Consent{}); err != nil {
		s.t.Fatal(err)
	}
}

func (s shop) set(resource, namespace, name, text string) {
	var o map[string]any
	if err := yaml.Unmarshal([]byte(text), &o); err != nil {
		s.t.Fatal(err)
	}
	s.API.Set(resource, namespace, name, o)
}

// makeClaims does what controllers would.
func (s shop) makeClaims() {
	if db := s.API.Get("databases", "shop", "orders"); db != nil {
		s.set("persistentvolumeclaims", "shop", "orders-1", fmt.Sprintf("metadata: {uid: c1, ownerReferences: [{kind: Database, name: orders, uid: %s}]}", db["metadata"].(map[string]any)["uid"]))
		s.set("persistentvolumes", "", "disk", "spec: {persistentVolumeReclaimPolicy: Delete, claimRef: {uid: c1}}")
	}
	if s.API.Get("statefulsets", "shop", "web") != nil {
		s.set("persistentvolumeclaims", "shop", "data-web-0", "{}")
		s.set("persistentvolumeclaims", "shop", "data-web-1", "{}")
	}
}

func (s shop) has() string {
	var names []string
	for _, resource := range []string{"configmaps", "secrets", "databases", "statefulsets", "daemonsets", "jobs"} {
		for _, name := range s.API.Names(resource) {
			if name, ok := strings.CutPrefix(name, "shop/"); ok {
				names = append(names, name)
			}
		}
	}
	return strings.Join(names, " ")
}

func TestAddonsDeleteOnlyWithConsent(t *testing.T) {
	t.Parallel()
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	db, drop, data := []string{"db"}, "--drop-addon db", "--delete-data db"
	const hook = "{apiVersion: example.com/v1, kind: Database, metadata: {name: orders, annotations: {helm.sh/hook: 'pre-install,pre-upgrade'}}}"
	for name, row := range map[string]struct {
		before, after manifests
		flags, names  string // of the refusal
		left          string // after a run with these flags
	}{
		"a dropped addon":      {manifests{"db": {settings, password}}, nil, drop, "ConfigMap shop/settings is deleted", ""},
		"an owner of claims":   {manifests{"db": {database, password}}, nil, drop + " " + data, "PersistentVolume disk is erased with PersistentVolumeClaim shop/orders-1", "password"},
		"an owner that leaves": {manifests{"db": {database, settings}}, manifests{"db": {settings}}, data, "shop/orders-1 is deleted with its owner Database orders", "settings"},
		"whenDeleted":          {manifests{"db": {statefulSet(2, "whenDeleted"), settings}}, manifests{"db": {settings}}, data, "shop/data-web-0", "settings"},
		"whenScaled":           {manifests{"db": {statefulSet(2, "whenScaled")}}, manifests{"db": {statefulSet(1, "whenScaled")}}, data, "shop/data-web-1", "web"},
		"a hook that is rerun": {manifests{"db": {hook}}, manifests{"db": {hook, settings}}, data, "shop/orders-1", "settings orders"},
		"the pod network":      {manifests{"db": {network, settings}}, manifests{"db": {settings}}, drop, "addon db is the pod network", "settings"},
		"half of a rename":     {manifests{"db": {database, settings}}, manifests{"new": {settings}}, drop + " " + data, "shop/orders-1", "settings"},
		"a rename":             {manifests{"db": {database, password}}, manifests{"new": {database, password}}, "", "", "password orders"},
		"a move":               {manifests{"db": {database, settings}}, manifests{"db": {settings}, "new": {database}}, "", "", "settings orders"},
		"a guarding Secret":    {manifests{"db": {database, password, settings}}, manifests{"db": {database}}, "", "", "password orders"},
	} {
		t.Run(name, func(t *testing.T) {
			inShopOf(t, start, func(s shop) {
				s.mustApply(row.before)
				s.makeClaims()
				consent := addons.Consent{}
				if row.flags != "" {
					before := s.API.Snapshot()
					tally, _, err := s.apply(row.after, addons.Consent{Drop: []string{"other"}, DeleteData: []string{"other"}})
					refusal, refused := errors.AsType[*failure.ConflictError](err)
					if !refused || !strings.HasSuffix(refusal.Run, " with "+row.flags) || !strings.Contains(err.Error(), row.names) {
						s.t.Fatalf("got %v", err)
					}
					if tally.Changed > 0 || s.API.Snapshot() != before {
						s.t.Error("the refusal came after a change")
					}
					consent = addons.Consent{Drop: map[bool][]string{true: db}[strings.Contains(row.flags, drop)], DeleteData: map[bool][]string{true: db}[strings.Contains(row.flags, data)]}
				}
				if _, _, err := s.apply(row.after, consent); err != nil || s.has() != row.left {
					s.t.Errorf("the shop has %q, want %q; %v", s.has(), row.left, err)
				}
			})
		})
	}
}

func TestASavedPlanNamesDependentsAndIsNoConsent(t *testing.T) {
	t.Parallel()
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		s.mustApply(manifests{"db": {database, settings}})
		s.makeClaims()
		ctx := s.Begin(s.t.Context(), nil)
		sess := session.Connect(ctx, s.cluster(manifests{"db": {settings}}), s.dir, s.Dial)
		defer sess.Close()
		consenting := apply.Workflow(apply.Options{Consent: addons.Consent{DeleteData: []string{"db"}}})
		if _, err := apply.Workflow(apply.Options{}).Plan(ctx, sess, nil); !errors.As(err, new(*failure.ConflictError)) {
			s.t.Errorf("a plan without consent: %v", err)
		}
		plan, err := consenting.Plan(ctx, sess, nil)
		if text := fmt.Sprint(plan.Steps); err != nil || !strings.Contains(text, "Database shop/orders is deleted") || !strings.Contains(text, "shop/orders-1 is deleted with its owner") {
			s.t.Fatalf("the plan is %s, %v", text, err)
		}
		if err := apply.Workflow(apply.Options{}).Run(ctx, sess, &plan, &phase.Runner{}); !errors.As(err, new(*failure.ConflictError)) {
			s.t.Errorf("the saved plan without consent: %v", err)
		}
		s.set("persistentvolumeclaims", "shop", "orders-2", "metadata: {labels: {database: orders}}")
		if err := consenting.Run(ctx, sess, &plan, &phase.Runner{}); !errors.As(err, new(*session.StalePlanError)) {
			s.t.Errorf("with a claim that the plan does not name: %v", err)
		}
		s.API.Remove("persistentvolumeclaims", "shop", "orders-2")
		if err := consenting.Run(ctx, sess, &plan, &phase.Runner{}); err != nil || s.has() != "settings" {
			s.t.Errorf("the shop has %q, %v", s.has(), err)
		}
	})
}

func TestUnlistedDependentsAreNoPermission(t *testing.T) {
	t.Parallel()
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		s.mustApply(manifests{"db": {settings, password}})
		s.API.Fail("GET databases", http.StatusServiceUnavailable)
		if _, _, err := s.apply(manifests{"db": {password}}, addons.Consent{}); !strings.Contains(fmt.Sprint(err), "cannot be listed: databases.example.com") || s.has() != "settings password" {
			s.t.Errorf("the shop has %q, %v", s.has(), err)
		}
	})
}

// The webhook that converts an object may run on the node that apply is about to repair.
func TestAnUnreadableAddonDelaysNoRepair(t *testing.T) {
	t.Parallel()
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		s.mustApply(manifests{"db": {database}})
		s.API.Fail("GET databases", http.StatusInternalServerError)
		ctx := s.Begin(s.t.Context(), nil)
		sess := session.Connect(ctx, s.cluster(manifests{"db": {database}}), s.dir, s.Dial)
		defer sess.Close()
		run := phase.Runner{Events: func(e phase.Event) {
			if strings.Contains(e.Message, "what the addons would delete") {
				s.t.Error("apply waits for", e.Message)
			}
		}}
		if err := apply.Workflow(apply.Options{}).Run(ctx, sess, nil, &run); err != nil || run.Tally().Changed > 0 {
			s.t.Errorf("%d steps changed, %v", run.Tally().Changed, err)
		}
	})
}

func TestAnAddonWaitsForItsCustomResource(t *testing.T) {
	t.Parallel()
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	const printed = "subresources: {status: {}}, additionalPrinterColumns: [{jsonPath: .status.phase}]"
	for name, row := range map[string]struct {
		definition, status string // the operator writes it after 85 s
		took               time.Duration
		says               string
	}{
		"it gets ready":          {printed, "{phase: Running}", 85 * time.Second, "<nil>"},
		"no operator runs":       {printed, "{}", 2 * time.Minute, "Database shop/orders: it has no status yet; its operator must run, and be listed before it; last event of Database orders: Stuck: no disk"},
		"it fails":               {printed, "{phase: Failed}", 103 * time.Second, "its phase is Failed"},
		"it never gets a status": {"subresources: {status: {}}", "{}", 30 * time.Second, "its health is unknown"},
		"it cannot have one":     {"served: true", "{}", 0, "<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			inShopOf(t, start, func(s shop) {
				s.set("customresourcedefinitions", "", "databases.example.com", "spec: {versions: [{name: v1, "+row.definition+"}]}")
				s.set("databases", "shop", "orders", "metadata: {uid: u}")
				s.set("events", "shop", "e", "{reason: Stuck, message: no disk, involvedObject: {uid: u, kind: Database, name: orders}}")
				s.mustApply(nil)
				began := time.Now()
				defer time.AfterFunc(85*time.Second, func() { s.set("databases", "shop", "orders", "status: "+row.status) }).Stop()
				_, said, err := s.apply(manifests{"db": {database}}, addons.Consent{})
				if took := time.Since(began); took < row.took || took > row.took+10*time.Second || !strings.Contains(fmt.Sprint(said, err), row.says) {
					s.t.Errorf("after %s: %s %v", took, said, err)
				}
			})
		})
	}
}
