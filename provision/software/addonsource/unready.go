package addonsource

import (
	"bytes"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v4"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/strictyaml"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/kube"
)

// decodeManifest also names the cause if another tool should have decrypted or rendered the file first.
func decodeManifest(data []byte) ([]*unstructured.Unstructured, []*usertext.Fault, error) {
	text, err := usertext.Decode(data)
	if err != nil {
		return nil, nil, err
	}
	if bytes.Contains(text, []byte("ENC[")) || bytes.Contains(text, []byte("$ANSIBLE_VAULT")) { // parsing twice is slow
		documents, _ := usertext.YAML(text) // DecodeFile reports this error
		if fault := documents.Ciphertext(); fault != nil {
			return nil, nil, fault
		}
	}
	objects, doubts, err := kube.DecodeFile(data)
	if err == nil {
		return objects, doubts, nil
	}
	decodes := func(text []byte) error {
		_, _, err := kube.DecodeFile(text)
		return err
	}
	if fault := templateIn(text, decodes); fault != nil {
		return nil, nil, fault
	}
	return nil, nil, err
}

// registerSecrets takes the keys of a plain Secret by their names. Its other values, such as a user, may be the names of objects too.
func registerSecrets(objects []*unstructured.Unstructured) {
	for _, o := range objects {
		if o.GetKind() != "Secret" {
			continue
		}
		redact.AddFields(o.Object["stringData"])
		data, _, _ := unstructured.NestedStringMap(o.Object, "data")
		for key, value := range data {
			redact.AddFields(map[string]any{key: []any{value, fromBase64(value)}})
		}
	}
}

const hintInline = "move the value into valuesFromEnv, or into a valuesFile that sops has encrypted"

// inlineCiphertext returns the path of the first of an addon's values that is still encrypted.
func inlineCiphertext(values map[string]any) (path string, _ *usertext.Fault) {
	faultOf := func(value any) *usertext.Fault {
		var n yaml.Node
		_ = n.Encode(value) // it was decoded from YAML
		return usertext.Documents{&n}.Ciphertext()
	}
	fault := faultOf(values)
	var below func(path string, value any) string
	below = func(path string, value any) string {
		fields, _ := value.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(fields)) {
			if faultOf(fields[key]) != nil {
				return below(strictyaml.Child(path, key), fields[key])
			}
		}
		items, _ := value.([]any)
		for i, item := range items {
			if faultOf(item) != nil {
				return below(path+"["+strconv.Itoa(i)+"]", item)
			}
		}
		return path
	}
	if fault == nil {
		return "", nil
	}
	return below("values", values), fault
}

var (
	// A directive has its line to itself. Go's templates, Jinja and Terraform have such lines.
	directive   = regexp.MustCompile(`(?m)^[ \t]*(?:\{\{.*\}\}|\{%.*%\}|%\{.*\})[ \t]*$`)
	placeholder = regexp.MustCompile(`\{\{.*?\}\}|\{%.*?%\}`)
	// unquoted matches the lines that YAML cannot read as a text.
	unquoted = regexp.MustCompile(`(?m)^[ \t-]*(?:[^#"'\n]*:[ \t]+)?(?:\{\{|\{%|%\{)`)
)

// templateIn explains an invalid text that would be valid without its placeholders. Valid texts often have some for the chart's tpl.
func templateIn(text []byte, check func([]byte) error) *usertext.Fault {
	first := unquoted.FindIndex(text)
	if first == nil {
		first = placeholder.FindIndex(text)
	}
	if first == nil || check(placeholder.ReplaceAll(directive.ReplaceAll(text, nil), []byte("x"))) != nil {
		return nil
	}
	return &usertext.Fault{Line: bytes.Count(text[:first[0]], []byte("\n")) + 1, Column: 1,
		Message: "the file is a template, which ha-install does not evaluate", Hint: "render it first, or quote a placeholder that is meant as text"}
}
