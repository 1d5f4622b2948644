// Package helm is the only user of Helm's library. It renders charts with Helm's engine, and keeps their
// releases in Helm's storage, where the helm program finds them.
//
// It applies nothing. Helm's own actions delete objects and hooks without asking what they own.
package helm

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"text/template"
	"time"

	"helm.sh/helm/v4/pkg/chart/common"
	valuesutil "helm.sh/helm/v4/pkg/chart/common/util"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/kube"
)

// Chart is a chart with the name, the namespace and the values of its release.
type Chart struct {
	Path            string // of the directory or archive
	Archive         []byte // stands in for Path
	Name, Namespace string
	Values          [][]byte // YAML or JSON; later ones are merged over earlier ones

	SkipDefinitions, SkipSchema bool
}

// Cluster is what a chart's templates can ask.
type Cluster struct {
	Kubernetes string   // "v1.37.3"
	APIs       []string // "apps/v1", "apps/v1/Deployment"; nil for those that Helm assumes
	Lookup     Lookup   // nil finds nothing
	Upgrade    bool
	Revision   int       // 0 is the first
	Now        time.Time // zero for the present
}

// Lookup is the templates' function of that name. It returns a list if name is empty, and an empty map
// for what does not exist.
type Lookup func(apiVersion, kind, namespace, name string) (map[string]any, error)

// Check finds the faults that need no rendering, and returns the chart's version.
func (c Chart) Check() (version string, err error) {
	loaded, _, err := c.load()
	if err != nil {
		return "", err
	}
	return loaded.Metadata.Version, nil
}

// load reads the chart anew, because a rendering removes its disabled dependencies.
func (c Chart) load() (*chart.Chart, map[string]any, error) {
	if err := chartutil.ValidateReleaseName(c.Name); err != nil {
		return nil, nil, errors.New("the name of a chart's addon is its release's name, and may have 53 characters at most")
	}
	loaded, err := c.read()
	if err != nil {
		return nil, nil, err
	}
	if kind := loaded.Metadata.Type; kind != "" && kind != "application" {
		return nil, nil, fmt.Errorf("it is a %s chart, which cannot be installed", kind)
	}
	for _, needed := range loaded.Metadata.Dependencies {
		if !slices.ContainsFunc(loaded.Dependencies(), func(d *chart.Chart) bool { return d.Name() == needed.Name }) {
			return nil, nil, fmt.Errorf("its directory charts lacks the dependency %s; helm dependency build downloads it", needed.Name)
		}
	}
	values := map[string]any{}
	for _, text := range c.Values {
		more, err := loader.LoadValues(bytes.NewReader(text))
		if err != nil {
			return nil, nil, fmt.Errorf("the values: %w", err)
		}
		values = loader.MergeMaps(values, more)
	}
	return loaded, values, nil
}

// Render runs the chart's templates.
func (c Chart) Render(ctx context.Context, in Cluster) (*Rendering, error) {
	loaded, values, err := c.load()
	if err != nil {
		return nil, err
	}
	if err := chartutil.ProcessDependencies(loaded, values); err != nil {
		return nil, err
	}
	r := &Rendering{name: c.Name, namespace: c.Namespace, chart: loaded, values: values, upgrade: in.Upgrade}
	for _, file := range loaded.CRDObjects() {
		objects, err := kube.Decode(file.File.Data)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file.Filename, err)
		}
		r.definitions = append(r.definitions, objects...)
	}
	capabilities, err := in.capabilities(r.definitions)
	if err != nil {
		return nil, err
	}
	if c.SkipDefinitions { // the templates may still count on them
		r.definitions = nil
	}
	if want := loaded.Metadata.KubeVersion; want != "" && !chartutil.IsCompatibleRange(want, capabilities.KubeVersion.String()) {
		return nil, fmt.Errorf("it needs Kubernetes %s, but the cluster has %s", want, in.Kubernetes)
	}
	options := common.ReleaseOptions{Name: c.Name, Namespace: c.Namespace, Revision: cmp.Or(in.Revision, 1), IsInstall: !in.Upgrade, IsUpgrade: in.Upgrade}
	top, err := valuesutil.ToRenderValuesWithSchemaValidation(loaded, values, options, capabilities, c.SkipSchema)
	if err != nil {
		return nil, err
	}
	files, err := engine.Engine{CustomTemplateFuncs: in.functions()}.RenderWithContext(ctx, loaded, top)
	if err != nil {
		return nil, err
	}
	r.notes = files[path.Join(loaded.Name(), "templates", notesFile)]
	maps.DeleteFunc(files, func(name, _ string) bool { return strings.HasSuffix(name, notesFile) })
	return r, r.split(files)
}

const notesFile = "NOTES.txt"

// capabilities includes the chart's own definitions: Helm installs them before it renders.
func (in Cluster) capabilities(definitions []*unstructured.Unstructured) (*common.Capabilities, error) {
	version, err := common.ParseKubeVersion(in.Kubernetes)
	if err != nil {
		return nil, err
	}
	all := common.DefaultCapabilities.Copy()
	if all.KubeVersion = *version; in.APIs != nil {
		all.APIVersions = in.APIs
	}
	all.APIVersions = slices.Clone(all.APIVersions)
	for _, d := range definitions {
		group, _, _ := unstructured.NestedString(d.Object, "spec", "group")
		kind, _, _ := unstructured.NestedString(d.Object, "spec", "names", "kind")
		listed, _, _ := unstructured.NestedFieldNoCopy(d.Object, "spec", "versions")
		versions, _ := listed.([]any)
		for _, item := range versions {
			if v, _ := item.(map[string]any); v["served"] == true {
				api := fmt.Sprint(group, "/", v["name"])
				all.APIVersions = append(all.APIVersions, api, api+"/"+kind)
			}
		}
	}
	return all, nil
}

// functions replaces Helm's lookup, which makes a connection of its own and cannot be canceled.
func (in Cluster) functions() template.FuncMap {
	all := template.FuncMap{}
	if in.Lookup != nil {
		all["lookup"] = in.Lookup
	}
	if !in.Now.IsZero() {
		all["now"] = func() time.Time { return in.Now }
	}
	return all
}

// Merge lays values over each other, as Helm does with several files of them.
func Merge(layers ...map[string]any) (values map[string]any) {
	for _, layer := range layers {
		values = loader.MergeMaps(values, layer)
	}
	return values
}
