package addons

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/client-go/util/csaupgrade"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/provision/software/helm"
	"github.com/ha-install/ha-install/templates/timing"
)

// releaseRecord is the Helm release of a chart. Manifests have none, and nor have charts that an older
// ha-install has only rendered.
type releaseRecord struct {
	Namespace string `json:"namespace"`
	Revision  int    `json:"revision,omitempty"` // the last that apply has finished
	Found     bool   `json:"found,omitempty"`    // its objects are Found, so it stays with them
}

// finished reports whether that revision is the last that apply has finished. The number alone does not
// tell: after helm uninstall, helm install counts from one again.
func (r releaseRecord) finished(revision helm.Revision) bool {
	return revision.Ours && revision.Number == r.Revision
}

// released reports whether a chart's release is as the last apply left it.
func (c *cluster) released(a *addonsource.Source) bool {
	last := c.revisions.Of(a.Home(), a.Name).Last()
	return a.Chart == "" || last.Deployed() && c.records[a.Name].Release.finished(last)
}

// lacksOnlyRelease reports whether a chart's objects are right as they are, but Helm does not know them.
func (c *cluster) lacksOnlyRelease(ctx context.Context, a *addonsource.Source) (bool, error) {
	if a.Chart == "" || c.records[a.Name].Release.Revision > 0 && len(c.revisions.Of(a.Home(), a.Name)) > 0 {
		return false, nil
	}
	return c.complete(ctx, a)
}

// openRelease reads a chart's release, and makes the installation's record agree with it. The helm
// program may have installed, changed or uninstalled it.
func (in *installation) openRelease(ctx context.Context) (err error) {
	a, r := in.addon, &in.record
	if in.release, err = helm.Open(ctx, in.CoreV1(), a.Home(), a.Name); err != nil {
		return err
	}
	known := r.Release
	if known.Namespace != a.Home() {
		r.Release = releaseRecord{Namespace: a.Home(), Found: r.Installed && in.release.Exist() && !in.release.Revisions[0].Ours}
	}
	if !in.release.Exist() {
		r.Installed, r.Release.Revision = r.Installed && known.Revision == 0, 0
		return nil
	}
	if in.last, err = in.release.Content(ctx); err != nil {
		return err
	}
	r.Installed = r.Installed || in.release.Installed()
	if !r.Release.finished(in.release.Last()) {
		recorded := r.all()
		in.inherited = slices.DeleteFunc(refsTo(in.last.Objects), func(o ref) bool { return slices.Contains(recorded, o) })
		r.Objects = slices.Concat(r.Objects, in.inherited)
	}
	return nil
}

// checkChart refuses to continue somebody's release of another chart, which would delete its objects.
func (in *installation) checkChart(rendered addonsource.Rendered) error {
	if in.release == nil || !in.release.Exist() || in.release.Last().Ours || in.last.Chart == rendered.Release.Content().Chart {
		return nil
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("the namespace %s has a Helm release %s of the chart %s", in.addon.Home(), in.addon.Name, in.last.Chart),
		Why:  fmt.Sprintf("addon %s would replace it with the chart %s", in.addon.Name, rendered.Release.Content().Chart),
		Run:  fmt.Sprintf("give the addon another name; or remove the release: helm -n %s uninstall %s", in.addon.Home(), in.addon.Name),
	}
}

// asRevision does the work as the next revision of a chart's release.
func (in *installation) asRevision(ctx context.Context, rendered addonsource.Rendered, description string, work func() error) error {
	if in.release == nil {
		return work()
	}
	omitted, err := in.release.Begin(ctx, rendered.Release)
	if err != nil {
		return err
	}
	if omitted != "" {
		phase.Tell(ctx, "the Helm release "+in.addon.Name+" lacks "+omitted+", because a Secret holds only 1 MiB")
	}
	if err := work(); err != nil {
		ctx, cancel := timing.WithTimeout(context.WithoutCancel(ctx), 5*time.Second, 4)
		defer cancel()
		_ = in.release.Fail(ctx, err) // otherwise the next run does it
		return err
	}
	in.record.Release.Revision = in.release.Next()
	return in.release.Succeed(ctx, description)
}

// takeOver makes a release of objects that are right as they are. It applies nothing and runs no hook: a
// new rendering may differ by a checksum or a random value, and so restart pods.
func (in *installation) takeOver(ctx context.Context) error {
	before := in.record
	if err := in.openRelease(ctx); err != nil {
		return err
	}
	before.Release, in.record.Installed = in.record.Release, false // an install's rendering asks for no earlier password
	rendered, _, err := in.render(ctx)
	if err == nil {
		err = in.checkChart(rendered)
	}
	if err != nil {
		return err
	}
	in.record = before
	if err := in.createNamespace(ctx); err != nil { // it may have had none of the objects
		return err
	}
	labels, annotations := rendered.Release.Marks()
	marks, err := json.Marshal(map[string]any{"metadata": map[string]any{"labels": labels, "annotations": annotations}})
	if err != nil {
		return err
	}
	err = in.asRevision(ctx, rendered, "Taken over by ha-install", func() error {
		return in.patchEach(ctx, rendered.Release.Content().Objects, func(*unstructured.Unstructured) ([]byte, error) { return marks, nil })
	})
	if err != nil {
		return err
	}
	return in.save(ctx, in.addon.Name, in.record)
}

// marked returns the objects to apply. Those of a release get Helm's marks, which its manifest lacks.
func marked(rendered addonsource.Rendered) []*unstructured.Unstructured {
	if rendered.Release == nil {
		return rendered.Objects
	}
	all := slices.Clone(rendered.Objects)
	labels, annotations := rendered.Release.Marks()
	for _, o := range rendered.Release.Content().Objects {
		if i := slices.Index(all, o); i >= 0 {
			all[i] = o.DeepCopy()
			addMetadata(all[i], "labels", labels)
			addMetadata(all[i], "annotations", annotations)
		}
	}
	return all
}

// addMetadata does without GetLabels, which returns none at all if one is not a text.
func addMetadata(o *unstructured.Unstructured, field string, more map[string]string) {
	metadata, _ := o.Object["metadata"].(map[string]any) // it has the name
	all, _ := metadata[field].(map[string]any)
	if all == nil {
		all = map[string]any{}
	}
	for name, value := range more {
		all[name] = value
	}
	metadata[field] = all
}

// takeFields makes ha-install the manager of the fields that the helm program has set. Otherwise they
// would stay when the chart no longer has them.
func (in *installation) takeFields(ctx context.Context, rendered addonsource.Rendered) error {
	if !in.helmHasFields() {
		return nil
	}
	live, err := in.existing(ctx, refsTo(rendered.Objects))
	if err != nil {
		return err
	}
	return in.patchEach(ctx, live, func(o *unstructured.Unstructured) ([]byte, error) {
		if taken, err := takeHelmsFields(o, rendered.Release); !taken || err != nil {
			return nil, err
		}
		return json.Marshal(map[string]any{"metadata": map[string]any{"managedFields": o.GetManagedFields()}})
	})
}

// helmHasFields reports whether the helm program may have made the release's last revision.
func (in *installation) helmHasFields() bool {
	return in.release != nil && in.release.Exist() && !in.record.Release.finished(in.release.Last())
}

// downgrade says that the chart's version is lower than its release's, or returns "".
func (in *installation) downgrade(rendered addonsource.Rendered) string {
	if rendered.Release == nil {
		return ""
	}
	next := rendered.Release.Content()
	was, unknown := version.ParseSemantic(in.last.Version)
	is, err := version.ParseSemantic(next.Version)
	if unknown != nil || err != nil || in.last.Chart != next.Chart || !is.LessThan(was) {
		return ""
	}
	return fmt.Sprintf("addon %s goes back from version %s of its chart to %s; few programs can read the data of their later versions", in.addon.Name, was, is)
}

// takeHelmsFields edits the field managers of a live object in memory, if it belongs to the release.
func takeHelmsFields(live *unstructured.Unstructured, release *helm.Rendering) (taken bool, err error) {
	if release == nil {
		return false, nil
	}
	_, annotations := release.Marks()
	for name, value := range annotations {
		if live.GetAnnotations()[name] != value {
			return false, nil
		}
	}
	entries, names := live.GetManagedFields(), sets.New[string]()
	for i, e := range entries {
		if e.Manager == "helm" && e.Subresource == "" { // csaupgrade takes only updates, and one for each name
			entries[i].Manager, entries[i].Operation = fmt.Sprint("helm-", i), metav1.ManagedFieldsOperationUpdate
			names.Insert(entries[i].Manager)
		}
	}
	if len(names) == 0 {
		return false, nil
	}
	live.SetManagedFields(entries)
	return true, csaupgrade.UpgradeManagedFields(live, names, kube.FieldManager)
}

// patchEach sends each object that exists its merge patch, unless that is nil.
func (c *cluster) patchEach(ctx context.Context, objects []*unstructured.Unstructured, patchOf func(*unstructured.Unstructured) ([]byte, error)) error {
	var writes errgroup.Group
	writes.SetLimit(parallelRequests)
	for i, r := range refsTo(objects) {
		writes.Go(func() error {
			patch, err := patchOf(objects[i])
			if patch == nil || err != nil {
				return err
			}
			resource, err := c.resource(r)
			if err == nil {
				_, err = resource.Patch(ctx, r.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: kube.FieldManager})
			}
			if err != nil && !isAbsent(err) {
				return fmt.Errorf("%s: %w", r, err)
			}
			return nil
		})
	}
	return writes.Wait()
}

// forgetRelease deletes the history of a release whose objects the addon's record has.
func (c *cluster) forgetRelease(ctx context.Context, addon string) error {
	r := c.records[addon].Release
	if r.Namespace == "" {
		return nil
	}
	if r.Found {
		phase.Tell(ctx, "kept the Helm release "+r.Namespace+"/"+addon+", which was there before the addon")
		return nil
	}
	release, err := helm.Open(ctx, c.CoreV1(), r.Namespace, addon)
	if err != nil {
		return err
	}
	return release.Forget(ctx)
}

// lookup is the function of that name in a chart's templates. A kind that the cluster lacks has no objects.
func (c *cluster) lookup(ctx context.Context) helm.Lookup {
	return func(apiVersion, kind, namespace, name string) (map[string]any, error) {
		gvk := schema.FromAPIVersionAndKind(apiVersion, kind)
		mapping, err := c.mapper.RESTMapping(gvk.GroupKind(), gvk.Version)
		if err == nil && mapping.Scope.Name() != meta.RESTScopeNameNamespace {
			namespace = ""
		}
		var found runtime.Unstructured
		if err == nil && name == "" {
			found, err = c.untyped.Resource(mapping.Resource).Namespace(namespace).List(ctx, metav1.ListOptions{})
		} else if err == nil {
			found, err = c.untyped.Resource(mapping.Resource).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
		}
		if isAbsent(err) {
			return map[string]any{}, nil
		} else if err != nil {
			return nil, err
		}
		return found.UnstructuredContent(), nil
	}
}

func isAbsent(err error) bool { return apierrors.IsNotFound(err) || meta.IsNoMatchError(err) }
