package addons

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aymanbagabas/go-udiff"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/addonsource"
	"github.com/ha-install/ha-install/provision/internal/helm"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

const (
	hidden        = "(hidden)"
	hiddenChanged = "(hidden, and changed)"
	drawnAnew     = "(new at each rendering)"
)

// explainInstall returns an addon's own change, followed by the difference to its release's last revision.
func (r *run) explainInstall(ctx context.Context, a *addonsource.Source, applied phase.Change) ([]phase.Change, error) {
	changes := []phase.Change{applied}
	if a.Chart == "" {
		return changes, nil
	}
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
	if err != nil || !in.release.Exist() {
		return nil, err
	}
	in.now = time.Now().AddDate(1, 1, 1).Add(time.Hour + time.Minute + time.Second)
	second, _, err := in.render(ctx)
	if err != nil {
		return nil, err
	}
	last, next := in.release.Last(), first.Release.Content()
	text := fmt.Sprintf("goes from revision %d (%s %s, %s) to revision %d (%s %s)", last.Number, in.last.Chart, in.last.Version, last.Status, in.release.Next(), next.Chart, next.Version)
	if last.Deployed() && !in.record.Release.finished(last) {
		text += fmt.Sprintf("; apply did not finish revision %d, so helm may have made it", last.Number)
	}
	changes := []phase.Change{{Kind: phase.ChangeObject, Name: "Helm release " + in.addon.Home() + "/" + in.addon.Name, Text: text}}
	changes = append(changes, compare(in.last, next, second.Release.Content().Objects)...)
	stable := refsTo(slices.Concat(second.Before, second.After))
	for _, hook := range refsTo(slices.Concat(first.Before, first.After)) {
		if slices.Contains(stable, hook) {
			changes = append(changes, phase.Change{Kind: phase.ChangeObject, Name: hook.String(), Text: "is applied as a hook"})
		}
	}
	return changes, nil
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
		if change.Diff = udiff.Unified("the release", "the inventory", shown(old, hide), shown(o, hide)); change.Diff == "" {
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

// withoutData returns a copy of a Secret that says only which of its keys differ from an earlier one.
func withoutData(secret, earlier *unstructured.Unstructured) *unstructured.Unstructured {
	if secret.Object == nil {
		return secret
	}
	bare := secret.DeepCopy()
	values, before, keys := secretValues(secret), secretValues(earlier), map[string]any{}
	for _, field := range []string{"data", "stringData"} {
		data, _ := bare.Object[field].(map[string]any)
		for key := range data {
			keys[key] = hidden
			if was, had := before[key]; had && was != values[key] {
				keys[key] = hiddenChanged
			}
		}
	}
	delete(bare.Object, "stringData")
	bare.Object["data"] = keys
	return bare
}

var (
	secretName = regexp.MustCompile(`(?i)pass|pwd|secret|token|credential|auth$|key$|dsn`)
	urlLogin   = regexp.MustCompile(`://[^/@\s]+@`)
)

// shortestHidden keeps "true" and the like readable.
const shortestHidden = 5

// hider replaces secrets wherever a chart has put them. These are the values of its Secrets, and
// the user's values whose names sound secret.
func hider(last, next helm.Content, again []*unstructured.Unstructured) *strings.Replacer {
	secrets := slices.Concat(secretTexts(last.Values, false), secretTexts(next.Values, false))
	for _, o := range slices.Concat(last.Objects, next.Objects, again) {
		if isSecret(o) {
			secrets = slices.AppendSeq(secrets, maps.Values(secretValues(o)))
		}
	}
	for _, whole := range secrets { // a template may indent the lines
		secrets = append(secrets, strings.Split(whole, "\n")...)
	}
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) }) // the first match wins
	var pairs []string
	for _, secret := range secrets {
		if len(strings.TrimSpace(secret)) >= shortestHidden {
			pairs = append(pairs, strings.TrimSpace(secret), hidden, encode(secret), hidden)
		}
	}
	return strings.NewReplacer(pairs...)
}

func secretTexts(value any, secret bool) (all []string) {
	switch v := value.(type) {
	case map[string]any:
		name, _ := v["name"].(string) // as in a list of variables
		for field, inner := range v {
			all = append(all, secretTexts(inner, secret || secretName.MatchString(field) || field == "value" && secretName.MatchString(name))...)
		}
	case []any:
		for _, item := range v {
			all = append(all, secretTexts(item, secret)...)
		}
	case string:
		if secret {
			return []string{v}
		}
	case float64:
		if secret {
			return []string{fmt.Sprint(v), fmt.Sprintf("%.0f", v)}
		}
	}
	return all
}

func shown(o *unstructured.Unstructured, hide *strings.Replacer) string {
	if o.Object == nil {
		return ""
	}
	text, _ := yaml.Marshal(replaceTexts(o.DeepCopy().Object, hide)) // it was decoded from YAML
	return urlLogin.ReplaceAllString(string(text), "://"+hidden+"@")
}
