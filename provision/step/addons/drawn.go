package addons

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/kube"
)

// Many a chart draws a password or a certificate without looking for the Secret first. Rendering twice
// shows which values are drawn: they differ.

// shortestDrawn keeps a short value from being replaced where it occurs by chance.
const shortestDrawn = 8

func isSecret(o *unstructured.Unstructured) bool {
	return o.GetKind() == "Secret" && o.GetAPIVersion() == "v1"
}

// mayBeDrawn reports whether an object can hold a drawn value, or the CA of a drawn certificate.
func mayBeDrawn(o *unstructured.Unstructured) bool {
	return isSecret(o) || len(bundleHolders(o.Object)) > 0
}

// drawnValue is a key of a Secret that differs between two renderings.
type drawnValue struct {
	secret                   *unstructured.Unstructured // of the first rendering
	key, first, second, live string
}

// keepDrawn edits the first of two renderings, so that it has the live objects' values where the chart has
// drawn new ones. It returns the names of these values.
func keepDrawn(first, second, live []*unstructured.Unstructured) (kept []string) {
	var inFirst, inSecond []string // pairs of a drawn and a live value
	certificate := false
	for _, d := range drawnValues(first, second, live) {
		value := strings.NewReplacer(inFirst...).Replace(d.first)
		// A URL that contains a password follows the chart, but with the live password.
		derived := value == strings.NewReplacer(inSecond...).Replace(d.second) && !slices.Contains(inFirst, d.first)
		if !derived && d.live != "" {
			value, kept = d.live, append(kept, fmt.Sprintf("the key %s of %s", d.key, kube.ObjectName(d.secret)))
			certificate = certificate || strings.Contains(value, "BEGIN CERTIFICATE")
			if len(d.first) >= shortestDrawn && len(d.second) >= shortestDrawn {
				inFirst = append(inFirst, d.first, value, encode(d.first), encode(value))
				inSecond = append(inSecond, d.second, value, encode(d.second), encode(value))
			}
		}
		setSecretValue(d.secret, d.key, value)
	}
	for _, o := range first {
		if certificate {
			keepBundles(o, counterpart(o, second), counterpart(o, live))
		}
		if !isSecret(o) && len(inFirst) > 0 {
			replaceTexts(o.Object, strings.NewReplacer(inFirst...))
		}
	}
	return kept
}

// drawnValues returns the shortest first, because longer ones may contain them.
func drawnValues(first, second, live []*unstructured.Unstructured) (all []drawnValue) {
	for n, o := range first {
		if !isSecret(o) || slices.Index(first, o) != n { // a hook may be due twice
			continue
		}
		values, others, now := secretValues(o), secretValues(counterpart(o, second)), secretValues(counterpart(o, live))
		for _, key := range slices.Sorted(maps.Keys(values)) {
			if other, both := others[key]; both && other != values[key] {
				all = append(all, drawnValue{o, key, values[key], other, now[key]})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b drawnValue) int { return cmp.Or(len(a.first)-len(b.first), len(b.live)-len(a.live)) })
	return all
}

// counterpart finds an object among others, or returns an empty one. A live object may lack the namespace.
func counterpart(o *unstructured.Unstructured, among []*unstructured.Unstructured) *unstructured.Unstructured {
	for _, other := range among {
		if other.GetKind() == o.GetKind() && other.GetName() == o.GetName() && cmp.Or(other.GetNamespace(), o.GetNamespace()) == o.GetNamespace() {
			return other
		}
	}
	return &unstructured.Unstructured{}
}

func encode(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func secretValues(secret *unstructured.Unstructured) map[string]string {
	values := map[string]string{}
	data, _ := secret.Object["data"].(map[string]any)
	for key, value := range data {
		text, _ := value.(string)
		if plain, err := base64.StdEncoding.DecodeString(text); err == nil { // the API server rejects the others
			values[key] = string(plain)
		}
	}
	data, _ = secret.Object["stringData"].(map[string]any)
	for key, value := range data {
		values[key], _ = value.(string)
	}
	return values
}

// setSecretValue writes to data, because a live value need not be text.
func setSecretValue(secret *unstructured.Unstructured, key, value string) {
	unstructured.RemoveNestedField(secret.Object, "stringData", key)
	data, ok := secret.Object["data"].(map[string]any)
	if !ok {
		data = map[string]any{}
		secret.Object["data"] = data
	}
	data[key] = encode(value)
}

// keepBundles keeps the CA that a webhook or an API is verified with. A newly drawn one would not match the kept certificate.
func keepBundles(first, second, live *unstructured.Unstructured) {
	others, now := bundleHolders(second.Object), bundleHolders(live.Object)
	for n, holder := range bundleHolders(first.Object) {
		if n < len(others) && len(now) > 0 && holder["caBundle"] != others[n]["caBundle"] {
			holder["caBundle"] = now[min(n, len(now)-1)]["caBundle"]
		}
	}
}

// bundleHolders returns the parts of a JSON value that have a caBundle, in a fixed order.
func bundleHolders(value any) (holders []map[string]any) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			holders = append(holders, bundleHolders(item)...)
		}
	case map[string]any:
		if _, has := v["caBundle"].(string); has {
			return []map[string]any{v}
		}
		for _, field := range slices.Sorted(maps.Keys(v)) {
			holders = append(holders, bundleHolders(v[field])...)
		}
	}
	return holders
}

// replaceTexts edits every string of a JSON value, and returns the value.
func replaceTexts(value any, with interface{ Replace(string) string }) any {
	switch v := value.(type) {
	case string:
		return with.Replace(v)
	case []any:
		for i := range v {
			v[i] = replaceTexts(v[i], with)
		}
	case map[string]any:
		for field := range v {
			v[field] = replaceTexts(v[field], with)
		}
	}
	return value
}
