package objects

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

func TestWhatComesBackOnlyByName(t *testing.T) {
	const (
		custom = "apiVersion: example.com/v1, kind: Backup, status: "
		claim  = "apiVersion: v1, kind: PersistentVolumeClaim, metadata: {ownerReferences: [{kind: Pod, name: web-0, controller: true}], name: "
	)
	for text, want := range map[string]string{
		custom + "{phase: completed}":                                                                         "finished",
		custom + "{state: Failed}":                                                                            "finished",
		custom + "{conditions: [{type: Succeeded, status: 'True'}]}":                                          "finished",
		custom + "{completionTime: '2020-01-01T00:00:00Z'}":                                                   "finished",
		custom + "{phase: running}":                                                                           "",
		custom + "{conditions: [{type: Failed, status: 'False'}]}":                                            "",
		custom + "{phase: Succeeded, conditions: [{type: Ready, status: 'True'}]}":                            "",
		"apiVersion: batch/v1, kind: Job, status: {conditions: [{type: SuccessCriteriaMet, status: 'True'}]}": "finished",
		"apiVersion: v1, kind: PersistentVolume, status: {phase: Failed}":                                     "",
		claim + "web-0-scratch}":                                                                              "belongs to one pod",
		claim + "data-web-0}":                                                                                 "",
	} {
		var o unstructured.Unstructured
		if err := yaml.Unmarshal([]byte("{"+text+"}"), &o); err != nil {
			t.Fatal(err)
		}
		resource, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind())
		if got := whyUnwanted(Object{Unstructured: &o, Resource: resource}, resource.Group == "example.com"); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
