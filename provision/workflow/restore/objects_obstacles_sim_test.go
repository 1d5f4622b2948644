package restore_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const shopNamespace = "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}"

// backupOf returns the options that restore stored objects.
func backupOf(t *testing.T, texts ...string) restore.ObjectOptions {
	o := restore.ObjectOptions{Backup: "b"}
	for _, text := range texts {
		stored := parsedObject(t, text)
		o.Set.Objects = append(o.Set.Objects, objects.Manifest(stored.Resource, stored.Unstructured))
		k := objects.Kind{}
		k.Group, k.Version, k.Name, k.Namespaced = stored.Resource.Group, stored.Resource.Version, stored.Resource.Resource, stored.GetNamespace() != ""
		o.Set.Kinds = append(o.Set.Kinds, k)
	}
	return o
}

func setLive(t *testing.T, w *sim.World, texts ...string) {
	for _, text := range texts {
		live := parsedObject(t, text)
		w.API.Set(live.Resource.Resource, live.GetNamespace(), live.GetName(), live.Object)
	}
}

func TestAServiceGetsBackWhatIsFree(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	const web = "{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {clusterIP: 10.96.0.9, clusterIPs: [10.96.0.9, 'fd00::9'], " +
		"healthCheckNodePort: 30003, ports: [{nodePort: 30001}, {nodePort: 30002}]}}"
	all := []string{"10.96.0.9", "fd00::9", "30001", "30002", "30003"}
	for name, row := range map[string]struct{ other, lost string }{
		"all are free":             {"{}", ""},
		"the first address":        {"{clusterIPs: [10.96.0.9]}", "10.96.0.9 fd00::9"},
		"the second address":       {"{clusterIPs: ['fd00::9']}", "fd00::9"},
		"one node port of two":     {"{ports: [{nodePort: 30002}]}", "30002"},
		"the health check and one": {"{ports: [{nodePort: 30001}, {nodePort: 30003}]}", "30001 30003"},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				setLive(t, w, "{apiVersion: v1, kind: Service, metadata: {name: other, namespace: default}, spec: "+row.other+"}")
				_, said, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(backupOf(t, shopNamespace, web)), nil)
				service := fmt.Sprint(w.API.Get("services", "shop", "web")["spec"])
				for _, what := range all {
					lost := strings.Contains(row.lost, what)
					if err != nil || strings.Contains(service, what) == lost || strings.Contains(fmt.Sprint(said), what) != lost {
						t.Errorf("%s: the Service has %s; said %q, %v", what, service, said, err)
					}
				}
			})
		})
	}
}

func TestANewTokenIsNamed(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	const token = "{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, data: {token: eA==}, metadata: {name: ci, namespace: shop}}"
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		for _, replaced := range []bool{true, false} { // the second run leaves it alone
			_, said, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(backupOf(t, shopNamespace, token)), nil)
			if err != nil || strings.Contains(fmt.Sprint(said), "Secret shop/ci gets a NEW TOKEN") != replaced {
				t.Errorf("said %q, %v", said, err)
			}
		}
	})
}

// guardWith adds a webhook for Secrets and pods, whose Service is in a namespace.
func guardWith(t *testing.T, w *sim.World, namespace string) {
	setLive(t, w, fmt.Sprintf("{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: %[1]s}, webhooks: "+
		"[{name: %[1]s.example.com, clientConfig: {service: {namespace: %[1]s, name: hook}}, rules: [{operations: ['*'], resources: [secrets, pods]}]}]}", namespace))
}

func shopWithItsWebhook(t *testing.T) restore.ObjectOptions {
	return backupOf(t, shopNamespace, "{apiVersion: v1, kind: Secret, metadata: {name: tls, namespace: shop}}",
		"{apiVersion: v1, kind: Service, metadata: {name: hook, namespace: shop}, spec: {ports: [{port: 443}]}}",
		"{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: hook, namespace: shop}}")
}

// startHook acts as the controllers do: the webhook answers some time after its pod was admitted.
func startHook(t *testing.T, w *sim.World) {
	const slice = "{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: hook, namespace: shop, labels: {kubernetes.io/service-name: hook}}"
	setLive(t, w, slice+"}")
	go func() {
		for w.API.Get("statefulsets", "shop", "hook") == nil || !w.API.AdmitsPod("shop") {
			select {
			case <-t.Context().Done():
				return
			case <-time.After(5 * time.Second):
			}
		}
		setLive(t, w, slice+", endpoints: [{}]}")
	}()
}

func isBypassed(w *sim.World, name string) bool {
	return strings.Contains(fmt.Sprint(w.API.Get("validatingwebhookconfigurations", "", name)), "ha-install.io/")
}

func TestANamespaceReturnsWithTheWebhookThatGuardsIt(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	t.Run("in one run", func(t *testing.T) {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			guardWith(t, w, "shop")
			startHook(t, w)
			_, said, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(shopWithItsWebhook(t)), nil)
			if err != nil || w.API.Get("secrets", "shop", "tls") == nil || isBypassed(w, "shop") || !w.API.AdmitsPod("shop") {
				t.Errorf("bypassed: %t, said %q, %v", isBypassed(w, "shop"), said, err)
			}
		})
	})
	t.Run("in a second run, if its pod did not start in the first", func(t *testing.T) {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			guardWith(t, w, "shop")
			_, said, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(shopWithItsWebhook(t)), nil)
			if err != nil || isBypassed(w, "shop") || !strings.Contains(fmt.Sprint(said), "does not answer yet") {
				t.Errorf("bypassed: %t, said %q, %v", isBypassed(w, "shop"), said, err)
			}
			startHook(t, w)
			_, said, err = scenario.RunWorkflow(t.Context(), w, c, restore.Objects(shopWithItsWebhook(t)), nil)
			if err != nil || isBypassed(w, "shop") || !w.API.AdmitsPod("shop") {
				t.Errorf("bypassed: %t, said %q, %v", isBypassed(w, "shop"), said, err)
			}
		})
	})
	t.Run("the dead webhook of another namespace is obeyed", func(t *testing.T) {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			guardWith(t, w, "shop")
			guardWith(t, w, "policy")
			_, _, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(shopWithItsWebhook(t)), nil)
			if !strings.Contains(fmt.Sprint(err), "policy.example.com") || w.API.Get("secrets", "shop", "tls") != nil || isBypassed(w, "shop") {
				t.Errorf("bypassed: %t, %v", isBypassed(w, "shop"), err)
			}
		})
	})
	t.Run("the bypass of a killed run is ended", func(t *testing.T) {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			setLive(t, w, shopNamespace, "{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: shop}, "+
				"webhooks: [{name: shop.example.com, matchConditions: [{name: ha-install.io/repair}]}]}")
			if _, _, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(backupOf(t, shopNamespace)), nil); err != nil || isBypassed(w, "shop") {
				t.Errorf("bypassed: %t, %v", isBypassed(w, "shop"), err)
			}
		})
	})
}

func TestANamespaceThatHangsNamesWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	const dying = "deletionTimestamp: '2000-01-01T00:00:00Z'"
	contents := []string{
		"{apiVersion: example.com/v1, kind: Database, metadata: {name: orders, namespace: shop, finalizers: [example.com/drop], " + dying + "}}",
		"{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: shop, finalizers: [kubernetes.io/pvc-protection], " + dying + "}}",
		"{apiVersion: v1, kind: Pod, metadata: {name: db-0, namespace: shop, " + dying + "}, spec: {nodeName: w-1}}",
	}
	fakeclock.Run(t, func(t *testing.T) {
		w, o := start.World(t, c), backupOf(t, append([]string{shopNamespace}, contents...)...)
		setLive(t, w, "{apiVersion: v1, kind: Namespace, metadata: {name: shop, "+dying+"}, status: {conditions: "+
			"[{type: NamespaceFinalizersRemaining, status: 'True', message: finalizers remain}, {type: Other, status: 'False', message: all is well}]}}")
		setLive(t, w, contents...)
		_, _, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(o), nil)
		for text, want := range map[string]bool{
			"Database shop/orders waits for the finalizer example.com/drop":                                         true,
			`kubectl -n shop patch databases.example.com/orders --type merge -p '{"metadata":{"finalizers":null}}'`: true,
			"shop/data waits for the finalizer kubernetes.io/pvc-protection":                                        true,
			"kubectl -n shop delete pods/db-0 --force":                                                              true,
			"finalizers remain":            true,
			"patch persistentvolumeclaims": false,
			"all is well":                  false,
		} {
			if strings.Contains(fmt.Sprint(err), text) != want {
				t.Errorf("%q should be said: %t\n%v", text, want, err)
			}
		}
	})
}

func TestTheAdviceOnANewClaimSelectsTheSameObjects(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	const claim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: default}, spec: {volumeName: %s}}"
	fakeclock.Run(t, func(t *testing.T) {
		w, o := start.World(t, c), backupOf(t, fmt.Sprintf(claim, "old"))
		o.Again = "the same command with --deletion 7"
		setLive(t, w, fmt.Sprintf(claim, "new"))
		_, _, err := scenario.RunWorkflow(t.Context(), w, c, restore.Objects(o), nil)
		if !strings.Contains(fmt.Sprint(err), "delete pvc data\n     and "+o.Again) {
			t.Error(err)
		}
	})
}
