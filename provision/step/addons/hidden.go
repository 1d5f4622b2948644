package addons

import (
	"maps"
	"regexp"
	"slices"
	"strconv"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/software/helm"
)

const (
	hidden        = redact.Mark
	hiddenChanged = "(hidden, and changed)"
)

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
	secretName = regexp.MustCompile(`(?i)pass|pwd|secret|token|credential|auth$|keys?$|privatekey|connection.?string|dsn`)
	urlLogin   = regexp.MustCompile(`://[^/@\s]+@`)
)

// hider replaces secrets wherever a chart has put them. These are the values of its Secrets, and
// the user's values whose names sound secret.
func hider(last, next helm.Content, again []*unstructured.Unstructured) redact.Filter {
	secrets := slices.Concat(secretTexts(last.Values, false), secretTexts(next.Values, false))
	for _, o := range slices.Concat(last.Objects, next.Objects, again) {
		if isSecret(o) {
			secrets = slices.AppendSeq(secrets, maps.Values(secretValues(o)))
		}
	}
	return redact.Of(secrets...)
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
			return []string{strconv.FormatFloat(v, 'f', -1, 64)}
		}
	}
	return all
}

func shown(o *unstructured.Unstructured, hide redact.Filter) string {
	if o.Object == nil {
		return ""
	}
	text, _ := yaml.Marshal(replaceTexts(o.DeepCopy().Object, hide)) // it was decoded from YAML
	return urlLogin.ReplaceAllString(string(text), "://"+hidden+"@")
}
