package apply_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const loadJob = `{apiVersion: batch/v1, kind: Job, metadata: {name: load, annotations: {ha-install.io/await: 'false'}},
  spec: {template: {spec: {hostname: first}}}}`

// applyAsPlanned is apply on a terminal, which runs only what a plan has shown.
func (s shop) applyAsPlanned(c *inventory.Cluster) error {
	ctx := s.Begin(s.t.Context(), nil)
	sess := session.Connect(ctx, c, s.dir, s.Dial)
	defer func() { _ = sess.Close() }()
	plan, err := apply.Workflow(apply.Options{}).Plan(ctx, sess, nil)
	if err != nil {
		return err
	}
	return apply.Workflow(apply.Options{}).Run(ctx, sess, &plan, &phase.Runner{})
}

func (s shop) write(file, text string) {
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// driftForGood makes the addon db due, and gives its Job a value that no apply can take back.
func (s shop) driftForGood() {
	s.API.Remove("configmaps", "shop", "settings")
	s.set("jobs", "shop", "load", "spec: {template: {spec: {hostname: other}}}")
}

func TestNoAddonStandsBeforeTheRepairOfAHost(t *testing.T) {
	t.Parallel()
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for name, row := range map[string]struct {
		damage func(shop, *inventory.Cluster)
		says   string
		goesOn bool // with the next addon
	}{
		"a change that cannot be undone": {says: "Job shop/load: spec.template: field is immutable", goesOn: true,
			damage: func(s shop, _ *inventory.Cluster) { s.driftForGood() }},
		"the same, and a new label in the inventory": {says: "field is immutable", goesOn: true,
			damage: func(s shop, c *inventory.Cluster) {
				s.driftForGood()
				c.Spec.Hosts[5].Labels = map[string]string{"disk": "fast"}
			}},
		"scaled up by hand, and scaling down deletes claims": {says: "--delete-data db", goesOn: true,
			damage: func(s shop, _ *inventory.Cluster) {
				s.API.Remove("configmaps", "shop", "settings")
				s.set("statefulsets", "shop", "web", statefulSet(2, "whenScaled"))
				s.makeClaims()
			}},
		"a tenant's dead webhook": {says: "failed calling webhook",
			damage: func(s shop, _ *inventory.Cluster) {
				s.API.Remove("configmaps", "shop", "settings")
				s.set("validatingwebhookconfigurations", "", "policy",
					"webhooks: [{name: policy.example.com, clientConfig: {service: {namespace: shop, name: gone}}, rules: [{operations: ['*'], resources: [namespaces]}]}]")
			}},
		"its file is not on this machine": {says: "addon.yaml",
			damage: func(s shop, c *inventory.Cluster) {
				if err := os.Remove(c.Spec.Addons[0].Manifest); err != nil {
					s.t.Fatal(err)
				}
			}},
		"its file has changed, and is rejected": {says: "field is immutable",
			damage: func(s shop, c *inventory.Cluster) {
				s.write(c.Spec.Addons[0].Manifest, strings.Replace(loadJob, "first", "second", 1))
			}},
	} {
		t.Run(name, func(t *testing.T) {
			inShopOf(t, start, func(s shop) {
				c := s.cluster(manifests{"db": {settings, loadJob, statefulSet(1, "whenScaled")}})
				c.Spec.Addons = append(c.Spec.Addons, s.cluster(manifests{"next": {password}}).Spec.Addons...)
				c.Spec.Addons[0].Privileged = true // so that each install updates the namespace
				scenario.MustApply(s.t, s.World, c, s.dir)
				row.damage(s, c)
				s.API.Remove("secrets", "shop", "password")
				kubelet := s.Host("w-1").Units["kubelet.service"]
				kubelet.Active = false

				err := s.applyAsPlanned(c)
				if !kubelet.Active || !strings.Contains(fmt.Sprint(err), row.says) {
					s.t.Fatalf("the kubelet runs: %t; %v", kubelet.Active, err)
				}
				if has := s.has(); !strings.Contains(has, "web load") || strings.Contains(has, "password") != row.goesOn {
					s.t.Errorf("the shop has %q", has)
				}
				if _, err := scenario.PlanOf(s.t.Context(), s.t, s.World, c, s.dir); row.goesOn && !errors.As(err, new(*failure.ConflictError)) {
					s.t.Errorf("with nothing left to repair, the plan ends with %v", err)
				}
			})
		})
	}
}

func TestAnEmptyVariableOfAChartDelaysNoRepair(t *testing.T) {
	t.Setenv("SHOP_GREETING", "good day")
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		c := s.cluster(nil)
		c.Spec.Addons = []inventory.Addon{shopChart(s.t, nil)}
		c.Spec.Addons[0].ValuesFromEnv = map[string]string{"greeting": "SHOP_GREETING"}
		scenario.MustApply(s.t, s.World, c, s.dir)
		s.t.Setenv("SHOP_GREETING", "")
		kubelet := s.Host("w-1").Units["kubelet.service"]
		kubelet.Active = false
		if err := s.applyAsPlanned(c); !kubelet.Active || !strings.Contains(fmt.Sprint(err), "SHOP_GREETING") || s.history() != "1 deployed" {
			s.t.Errorf("the kubelet runs: %t; the history is %s; %v", kubelet.Active, s.history(), err)
		}
	})
}

func TestAChangedInventoryStillNeedsAllItsFilesFirst(t *testing.T) {
	t.Parallel()
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		c := scenario.WithoutCA(scenario.LabeledCluster(s.t))
		c.Spec.Addons = []inventory.Addon{{Name: "db", Manifest: "missing.yaml"}}
		if tally, err := scenario.ApplyAll(s.t.Context(), s.World, c, s.dir, nil, nil); err == nil || tally.Changed > 0 {
			s.t.Errorf("%d steps have changed something, and %v", tally.Changed, err)
		}
	})
}

func TestTheKeysOfBackupCopiesDelayNoRepair(t *testing.T) {
	t.Parallel()
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		c, keys := scenario.BackedUpEvery(s.cluster(nil), "6h"), filepath.Join(s.dir, "keys")
		c.Spec.Backup.Copies = []inventory.BackupCopy{{To: "s3://bucket/prefix", Endpoint: "https://127.0.0.1:1", CredentialsFile: keys}}
		s.write(keys, "[default]\naws_access_key_id = tester\naws_secret_access_key = "+scenario.FakeSecretKey+"\n")
		scenario.MustApply(s.t, s.World, c, s.dir)
		if err := os.Remove(keys); err != nil {
			s.t.Fatal(err)
		}
		kubelet := s.Host("w-1").Units["kubelet.service"]
		kubelet.Active = false
		if err := s.applyAsPlanned(c); !kubelet.Active || !strings.Contains(fmt.Sprint(err), keys) {
			s.t.Errorf("the kubelet runs: %t; %v", kubelet.Active, err)
		}
	})
}

func TestOnlyALivingAutoscalerKeepsTheReplicas(t *testing.T) {
	t.Parallel()
	const (
		web     = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, annotations: {ha-install.io/await: 'false'}}, spec: {replicas: %d}}"
		hpa     = "{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: web}, spec: {scaleTargetRef: {kind: %s, name: web}}}"
		builtIn = "kube-controller-manager"
	)
	with := func(replicas int, more ...string) manifests {
		return manifests{"web": append([]string{fmt.Sprintf(web, replicas)}, more...)}
	}
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for name, row := range map[string]struct {
		before, after manifests
		scaler        string // the field manager that has scaled it to 3
		target        string // the kind that a tenant's autoscaler names; "" without one
		want          int
	}{
		"it lives":                              {with(1), with(5), builtIn, "Deployment", 3},
		"it is deleted":                         {with(1), with(5), builtIn, "", 5},
		"it is deleted after the addon changed": {with(5), with(5), builtIn, "", 5},
		"another kind has one":                  {with(1), with(5), builtIn, "StatefulSet", 5},
		"the addon keeps its own":               {with(1, fmt.Sprintf(hpa, "Deployment")), with(5, fmt.Sprintf(hpa, "Deployment")), builtIn, "", 3},
		"the addon drops its own":               {with(1, fmt.Sprintf(hpa, "Deployment")), with(5), builtIn, "", 5},
		"another program, and another change":   {with(1), with(1, settings), "cluster-proportional-autoscaler", "", 3},
		"another program, and other replicas":   {with(1), with(5), "cluster-proportional-autoscaler", "", 5},
	} {
		t.Run(name, func(t *testing.T) {
			inShopOf(t, start, func(s shop) {
				s.mustApply(row.before)
				s.set("deployments", "shop", "web", "{spec: {replicas: 3}, metadata: {managedFields: [{manager: "+row.scaler+", subresource: scale}]}}")
				if row.target != "" {
					s.set("horizontalpodautoscalers", "shop", "web", fmt.Sprintf(hpa, row.target))
				}
				s.mustApply(row.after)
				if got := s.field("deployments", "web", "spec", "replicas"); fmt.Sprint(got) != fmt.Sprint(row.want) {
					s.t.Errorf("it has %v replicas, want %d", got, row.want)
				}
				if tally, _, err := s.apply(row.after, addons.Consent{}); err != nil || tally.Changed > 0 {
					s.t.Errorf("the next apply changes %d steps, and %v", tally.Changed, err)
				}
			})
		})
	}
}
