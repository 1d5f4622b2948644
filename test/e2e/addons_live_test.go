//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// liveAddon takes an image, a word, the fields of its definition, and the StatefulSet's image.
const liveAddon = `---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {word: %[2]s, other: b}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: shelves.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: shelves, kind: Shelf}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {%[3]s}}}}}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {terminationGracePeriodSeconds: 1, containers: [{name: c, image: '%[1]s'}]}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template: {metadata: {labels: {app: db}}, spec: {terminationGracePeriodSeconds: 1, containers: [{name: c, image: '%[4]s', imagePullPolicy: Never}]}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: load, annotations: {ha-install.io/await: 'false'}}
spec:
  activeDeadlineSeconds: 1
  template: {spec: {hostname: %[2]s, restartPolicy: Never, terminationGracePeriodSeconds: 1, containers: [{name: c, image: '%[1]s'}]}}
`

// addonsMeetLiveObjects needs a real API server: its field managers, its pruning and its validation.
func addonsMeetLiveObjects(t *testing.T) {
	forgetAddons(t, []string{"live"}, "namespace/live", "crd/shelves.example.com")
	const both, one = "size: {type: integer}, backup: {type: string}", "size: {type: integer}"
	with := func(word, fields, image string, edits ...string) string {
		return inventoryWithAddon(t, "live", "live", strings.NewReplacer(edits...).Replace(fmt.Sprintf(liveAddon, echoImage, word, fields, image)))
	}
	get := func(object, path string) string {
		return kubectl(t, "-n", "live", "get", object, "-o", "jsonpath={"+path+"}")
	}

	kubectlShell(t, "$k create namespace live && $k -n live create configmap settings && $k -n live label configmap settings kustomize.toolkit.fluxcd.io/name=apps")
	ha(t, "apply", with("first", both, "missing.invalid/db:1")).want(t, 3, "ConfigMap live/settings belongs to Flux's Kustomization apps", "--take-over live")
	if r := ha(t, "apply", "--take-over", "live", with("first", both, "missing.invalid/db:1")); r.code == 0 {
		t.Fatal("an addon without its image is healthy")
	}
	path := with("first", both, echoImage)
	wantPrinted(t, ha(t, "apply", path), 0, "replacing the pod live/db-0")
	wantNothingToApply(t, path, "after the StatefulSet was corrected")

	for _, change := range []string{"scale deployment web --replicas 0", `patch configmap settings --type json -p '[{"op":"remove","path":"/data/other"}]'`} {
		t.Log(kubectlShell(t, "$k -n live "+change))
		wantPrinted(t, ha(t, "status", path), 0, "it was changed by hand")
		wantPrinted(t, ha(t, "plan", path), 2, map[bool]string{true: "+  replicas: 1", false: "+  other: b"}[strings.HasPrefix(change, "scale")])
		ha(t, "apply", path).want(t, 0)
		wantText(t, "after "+change, get("deployment/web", ".spec.replicas")+get("configmap/settings", ".data.other"), "1b")
	}
	kubectl(t, "-n", "live", "autoscale", "deployment", "web", "--min", "2", "--max", "3")
	kubectlShell(t, `$k -n live patch deployment web --subresource scale --field-manager kube-controller-manager --type merge -p '{"spec":{"replicas":2}}'`)
	wantNothingToApply(t, path, "after an autoscaler")

	ha(t, "apply", with("second", both, echoImage, "app: web", "app: other")).want(t, 3, "Deployment live/web: spec.selector: field is immutable", "--cascade=orphan deployment/web")
	ha(t, "apply", with("second", both, echoImage, "replicas: 1", "replica: 1")).want(t, 3, "Deployment live/web: spec.replica: the kind has no such field")
	wantText(t, "after the refusals", get("configmap/settings", ".data.word"), "first")

	kubectlShell(t, `echo '{"apiVersion":"example.com/v1","kind":"Shelf","metadata":{"name":"a"},"spec":{"size":1,"backup":"daily"}}' | $k -n live create -f -`)
	ha(t, "apply", with("second", one, echoImage)).want(t, 3, "Shelf live/a loses spec.backup", "--delete-data live")
	path = with("second", both, echoImage)
	wantPrinted(t, ha(t, "plan", path), 2, "+  word: second", "Job live/load  is deleted and created anew")
	ha(t, "apply", path).want(t, 0)
	wantText(t, "in the end", get("job/load", ".spec.template.spec.hostname")+get("shelf/a", ".spec.backup")+get("deployment/web", ".spec.replicas"), "seconddaily2")

	kubectl(t, "-n", "live", "delete", "hpa", "web")
	ha(t, "apply", path).want(t, 0)
	wantText(t, "without the autoscaler", get("deployment/web", ".spec.replicas"), "1")
}
