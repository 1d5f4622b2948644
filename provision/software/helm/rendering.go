package helm

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	chart "helm.sh/helm/v4/pkg/chart/v2"
	release "helm.sh/helm/v4/pkg/release/v1"
	releaseutil "helm.sh/helm/v4/pkg/release/v1/util"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/kube"
)

// Rendering is the output of a chart. The caller may edit its objects; the release then has the edited ones.
type Rendering struct {
	name, namespace string
	chart           *chart.Chart
	values          map[string]any
	upgrade         bool
	notes           string
	definitions     []*unstructured.Unstructured // of the directory crds, which are no part of a release
	documents       []document
}

// document is one YAML document of a template.
type document struct {
	path, text string
	objects    []*unstructured.Unstructured // nil for a hook that is never applied
	hook       *release.Hook
}

func (r *Rendering) split(files map[string]string) error {
	hooks, manifests, err := releaseutil.SortManifests(files, nil, releaseutil.InstallOrder)
	if err != nil {
		return err
	}
	if len(r.definitions)+len(hooks)+len(manifests) > usertext.MaxObjects {
		return usertext.ErrTooManyObjects
	}
	for _, m := range manifests {
		r.documents = append(r.documents, document{path: m.Name, text: m.Content})
	}
	for _, h := range hooks {
		r.documents = append(r.documents, document{path: h.Path, text: h.Manifest, hook: h})
	}
	for i, d := range r.documents {
		if d.hook != nil && !slices.ContainsFunc(d.hook.Events, isApplied) {
			continue
		}
		if r.documents[i].objects, err = decode(d.text, r.namespace); err != nil {
			return fmt.Errorf("%s: %w", d.path, err)
		}
	}
	return nil
}

func isApplied(e release.HookEvent) bool {
	return e == release.HookPreInstall || e == release.HookPostInstall || e == release.HookPreUpgrade || e == release.HookPostUpgrade
}

func decode(text, namespace string) ([]*unstructured.Unstructured, error) {
	objects, err := kube.Decode([]byte("---\n" + text)) // without the marker, a document in flow style passes for JSON
	for _, o := range objects {
		o.SetNamespace(cmp.Or(o.GetNamespace(), namespace))
	}
	return objects, err
}

// All returns the definitions, the release's objects, and the hooks of installs and upgrades.
func (r *Rendering) All() []*unstructured.Unstructured {
	all := slices.Clone(r.definitions)
	for _, d := range r.documents {
		all = append(all, d.objects...)
	}
	return all
}

// Definitions returns the objects of the directory crds.
func (r *Rendering) Definitions() []*unstructured.Unstructured { return r.definitions }

// Content is what a revision of a release consists of.
type Content struct {
	Chart, Version string
	Values         map[string]any               // those that the user gave
	Objects        []*unstructured.Unstructured // without hooks, and without the directory crds
}

// Content returns what the release will have.
func (r *Rendering) Content() Content {
	c := Content{Chart: r.chart.Name(), Version: r.chart.Metadata.Version, Values: r.values}
	for _, d := range r.documents {
		if d.hook == nil {
			c.Objects = append(c.Objects, d.objects...)
		}
	}
	return c
}

// Marks returns the label and the annotations by which Helm knows the objects of this release.
func (r *Rendering) Marks() (labels, annotations map[string]string) {
	return map[string]string{"app.kubernetes.io/managed-by": "Helm"},
		map[string]string{"meta.helm.sh/release-name": r.name, "meta.helm.sh/release-namespace": r.namespace}
}

// release leaves ApplyMethod empty, as Helm 3 does. With "ssa", the helm program would stop at each field that
// ha-install manages.
func (r *Rendering) release() (*release.Release, error) {
	all := &release.Release{Name: r.name, Namespace: r.namespace, Chart: r.chart, Config: r.values, Info: &release.Info{Notes: r.notes}}
	var manifest strings.Builder
	for _, d := range r.documents {
		text, err := d.current(r.namespace)
		if err != nil {
			return nil, err
		}
		if d.hook == nil {
			manifest.WriteString("---\n# Source: " + d.path + "\n" + text + "\n")
			continue
		}
		hook := *d.hook
		hook.Manifest = text
		all.Hooks = append(all.Hooks, &hook)
	}
	all.Manifest = manifest.String()
	return all, nil
}

// current returns the template's own text, unless its objects were edited.
func (d document) current(namespace string) (string, error) {
	if d.objects == nil {
		return d.text, nil
	}
	if rendered, err := decode(d.text, namespace); err != nil || reflect.DeepEqual(rendered, d.objects) {
		return d.text, err
	}
	var texts []string
	for _, o := range d.objects {
		text, err := yaml.Marshal(o.Object)
		if err != nil {
			return "", err
		}
		texts = append(texts, string(text))
	}
	return strings.Join(texts, "---\n"), nil
}
