package addons

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/aymanbagabas/go-udiff"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/provision/software/helm"
)

const drawnAnew = "(new at each rendering)"

// explainInstall returns an addon's own change, followed by the difference to the live objects.
func (r *run) explainInstall(ctx context.Context, a *addonsource.Source, applied phase.Change) ([]phase.Change, error) {
	changes := []phase.Change{applied}
	c, err := open(ctx, r.Session)
	if err != nil {
		return nil, err
	}
	if onlyRelease, err := c.lacksOnlyRelease(ctx, a); onlyRelease && err == nil {
		changes[0].Text = "becomes a Helm release; its objects get Helm's label and annotations, and are not applied again"
		return changes, nil
	}
	more, err := c.installationOf(a, r.consent).difference(ctx)
	if err != nil { // as with a preview, an earlier step may remove the cause
		more = []phase.Change{{Kind: phase.ChangeObject, Name: "the objects of addon " + a.Name, Text: "cannot be compared yet"}}
	}
	return append(changes, more...), ctx.Err()
}

// difference renders twice, at two times, and shows only what both have: every plan of one state must be the same.
func (in *installation) difference(ctx context.Context) ([]phase.Change, error) {
	first, _, err := in.prepare(ctx)
	if err != nil {
		return nil, err
	}
	in.now = time.Now().AddDate(1, 1, 1).Add(time.Hour + time.Minute + time.Second)
	second, _, err := in.render(ctx)
	if err != nil {
		return nil, err
	}
	changes, err := in.compareWithLive(ctx, first, second)
	if err != nil || in.release == nil || !in.release.Exist() {
		return changes, err
	}
	last, next := in.release.Last(), first.Release.Content()
	text := fmt.Sprintf("goes from revision %d (%s %s, %s) to revision %d (%s %s)", last.Number, in.last.Chart, in.last.Version, last.Status, in.release.Next(), next.Chart, next.Version)
	if last.Deployed() && !in.record.Release.finished(last) {
		text += fmt.Sprintf("; apply did not finish revision %d, so helm may have made it", last.Number)
	}
	if lower := in.downgrade(first); lower != "" {
		text += "; warning: " + lower
	}
	changes = slices.Insert(changes, 0, phase.Change{Kind: phase.ChangeObject, Name: "Helm release " + in.addon.Home() + "/" + in.addon.Name, Text: text})
	stable := refsTo(slices.Concat(second.Before, second.After))
	for _, hook := range refsTo(slices.Concat(first.Before, first.After)) {
		if slices.Contains(stable, hook) {
			changes = append(changes, phase.Change{Kind: phase.ChangeObject, Name: hook.String(), Text: "is applied as a hook"})
		}
	}
	return changes, nil
}

// compareWithLive shows what two renderings would make of the live objects. Of a first install it shows
// only the objects that exist.
func (in *installation) compareWithLive(ctx context.Context, first, second addonsource.Rendered) ([]phase.Change, error) {
	live, next, err := in.outcome(ctx, first)
	again := next
	if err == nil && !reflect.DeepEqual(first.Objects, second.Objects) {
		_, again, err = in.outcome(ctx, second)
	}
	if err != nil {
		return nil, err
	}
	var values map[string]any
	if first.Release != nil {
		values = first.Release.Content().Values
	}
	changes := compare(helm.Content{Values: in.markSecret(in.last.Values), Objects: live}, helm.Content{Values: in.markSecret(values), Objects: next}, again)
	for i := range changes {
		if in.addon.Encrypted { // any text may have come from there
			changes[i].Diff, changes[i].Withheld = "", phase.WithheldSecret
		}
	}
	return slices.DeleteFunc(changes, func(c phase.Change) bool { return c.New && !in.record.Installed }), nil
}

// outcome returns the live objects, and all objects as a dry run leaves them. The rendered one stands in
// for an object that is new, or that the server cannot try yet.
func (in *installation) outcome(ctx context.Context, rendered addonsource.Rendered) (live, next []*unstructured.Unstructured, _ error) {
	objects, err := in.wanted(ctx, rendered)
	if err != nil {
		return nil, nil, err
	}
	for n, trial := range in.Try(ctx, objects) {
		switch {
		case trial.Live == nil:
			next = append(next, withoutBookkeeping(rendered.Objects[n]))
		case trial.Result == nil:
			live, next = append(live, withoutBookkeeping(fieldsOf(trial.Live, objects[n]))), append(next, withoutBookkeeping(objects[n]))
			next[len(next)-1].SetNamespace(trial.Live.GetNamespace())
		default:
			live, next = append(live, withoutBookkeeping(trial.Live)), append(next, withoutBookkeeping(trial.Result))
		}
	}
	return live, next, ctx.Err()
}

// withoutBookkeeping returns a copy without what changes by itself, or repeats a Secret's data.
func withoutBookkeeping(o *unstructured.Unstructured) *unstructured.Unstructured {
	bare := o.DeepCopy()
	delete(bare.Object, "status")
	for _, field := range []string{"managedFields", "resourceVersion", "generation", "uid", "creationTimestamp"} {
		unstructured.RemoveNestedField(bare.Object, "metadata", field)
	}
	unstructured.RemoveNestedField(bare.Object, "metadata", "annotations", corev1.LastAppliedConfigAnnotation)
	return bare
}

// fieldsOf returns the live object without the fields that wanted lacks. Most of them are the server's defaults.
func fieldsOf(live, wanted *unstructured.Unstructured) *unstructured.Unstructured {
	var keep func(live, wanted map[string]any) map[string]any
	keep = func(live, wanted map[string]any) map[string]any {
		kept := map[string]any{}
		for field, value := range live {
			inner, isMap := value.(map[string]any)
			if other, too := wanted[field].(map[string]any); isMap && too {
				kept[field] = keep(inner, other)
			} else if _, stated := wanted[field]; stated || field == "data" {
				kept[field] = value
			}
		}
		return kept
	}
	return &unstructured.Unstructured{Object: keep(live.Object, wanted.Object)}
}

// markSecret adds, under a name that sounds secret, the values that come from the environment, and those of
// the last revision's Secrets. A live object may still have one whose Secret the chart has dropped.
func (in *installation) markSecret(values map[string]any) map[string]any {
	var secrets []any
	for path := range in.addon.ValuesFromEnv {
		secrets = append(secrets, helm.ValueAt(values, path))
	}
	for _, o := range in.last.Objects {
		if isSecret(o) {
			for _, value := range secretValues(o) {
				secrets = append(secrets, value)
			}
		}
	}
	return map[string]any{"given": values, "secret": secrets}
}

// compare returns a change for each object that is new or differs. again is another rendering of next.
// Objects that go are left to the step that deletes them.
func compare(last, next helm.Content, again []*unstructured.Unstructured) (changes []phase.Change) {
	var lasting []*unstructured.Unstructured
	for _, o := range next.Objects {
		if other := counterpart(o, again); other.Object != nil { // else its name is random
			lasting = append(lasting, &unstructured.Unstructured{Object: withoutDrawn(o.Object, other.Object).(map[string]any)})
		}
	}
	hide := hider(last, next, again)
	for _, o := range lasting {
		old := counterpart(o, last.Objects)
		if reflect.DeepEqual(old.Object, o.Object) {
			continue
		}
		change := phase.Change{Kind: phase.ChangeObject, Name: kube.ObjectName(o), Text: "is changed", New: old.Object == nil}
		if isSecret(o) {
			old, o = withoutData(old, old), withoutData(o, old)
		}
		if change.New {
			change.Text = "is added"
		} else if reflect.DeepEqual(old.Object, o.Object) { // the same values, written another way
			continue
		}
		if change.Diff = udiff.Unified("the cluster", "the inventory", shown(old, hide), shown(o, hide)); change.Diff == "" {
			change.Withheld = "secret"
		}
		changes = append(changes, change)
	}
	return changes
}

// withoutDrawn returns a JSON value, with a fixed text wherever the other differs.
func withoutDrawn(value, other any) any {
	switch v := value.(type) {
	case map[string]any:
		if others, alike := other.(map[string]any); alike {
			same := map[string]any{}
			for field := range v {
				if _, both := others[field]; both {
					same[field] = withoutDrawn(v[field], others[field])
				}
			}
			return same
		}
	case []any:
		if others, _ := other.([]any); len(others) == len(v) {
			same := make([]any, len(v))
			for i := range v {
				same[i] = withoutDrawn(v[i], others[i])
			}
			return same
		}
	default:
		if reflect.DeepEqual(value, other) {
			return value
		}
	}
	return drawnAnew
}
