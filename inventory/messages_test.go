package inventory

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// withSpec returns the report about base with one more line in spec.
func withSpec(t *testing.T, line string) string {
	_, warnings, err := Parse("f", []byte(edit(t, base, "  hosts:\n", "  "+line+"\n  hosts:\n")))
	return report(warnings, err)
}

func TestHintsStayWithTheSameObject(t *testing.T) {
	for line, want := range map[string]string{
		"addons: [{name: a, manifest: a.yaml, version: v1}]":      "version: only for a chart from a repository or a registry; an addon has the version of its manifest or chart: name the file or URL of that version",
		"addons: [{name: a, url: a.yaml}]":                        "url: unknown field; did you mean manifest?",
		"addons: [{name: a, manifest: a.yaml, labels: {}}]":       "labels: unknown field; known here: name, manifest",
		"ssh: {bastion: {host: jump.example.com}}":                "bastion.host: unknown field; did you mean address?",
		"ssh: {username: a}":                                      "did you mean user?",
		"registries: [{name: a.example, caFile: c, endpoint: b}]": "did you mean mirror?",
		"proxy: {http: a.example, port: 3128}":                    "port: unknown field; known here: http",
		"network: {cni: {version: v1}}":                           "it belongs at spec.network.cni.cilium.version",
		"preflight: {version: v1}":                                "version: unknown field; known here: ignoreErrors",
		"network: {cni: {podCIDR: 10.0.0.0/16}}":                  "it belongs at spec.network.podCIDR",
		"ssh: {bastion: {address: a.example, sudo: true}}":        "it belongs at spec.ssh.sudo",
	} {
		if got := withSpec(t, line); !strings.Contains(got, want) || strings.Contains(got, "\n") && !strings.Contains(line, "url") {
			t.Errorf("%s:\n got %s\nwant %s", line, got, want)
		}
	}
}

func TestEmptyValuesAreCalledEmpty(t *testing.T) {
	for _, r := range []row{
		{
			name: "an internal address", old: "      role: control-plane\n", with: "      role: control-plane\n      internalAddress: \"\"\n",
			want: "f:14:24: spec.hosts[0].internalAddress: the value is empty; remove it to use the address 192.0.2.11, or write the IP address that the cluster uses for this host",
		},
		{
			name: "a VIP", old: "  hosts:\n", with: "  loadBalancer: {vip: \"\"}\n  hosts:\n",
			want: "f:10:23: spec.loadBalancer.vip: the value is empty; remove it to use the endpoint's address 192.0.2.10",
		},
	} {
		r.run(t)
	}
}

func TestTextThatWouldBreakAFileIsRefused(t *testing.T) {
	for line, want := range map[string]string{
		`loadBalancer: {interface: "eth0\nx"}`:                "line break",
		`loadBalancer: {interface: "eth0\Nx"}`:                "control character U+0085",
		`loadBalancer: {interface: "eth0\0"}`:                 "control character U+0000",
		`loadBalancer: {interface: "eth0}"}`:                  "not a valid interface name",
		`loadBalancer: {interface: "eth0#1"}`:                 "not a valid interface name",
		`backup: {copies: [{to: "masters:///var/a%0Ab"}]}`:    "escaped line break",
		`backup: {copies: [{to: "sftp://a%1B@b.example/c"}]}`: "escaped line break",
	} {
		if got := withSpec(t, line); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
	if got := withSpec(t, `loadBalancer: {interface: bond0.100_a-b}`); got != "" {
		t.Error(got)
	}
}

// textFields returns the path of every typed text field below t. A step "0" enters a list.
func textFields(t reflect.Type, path []string) (paths [][]string) {
	switch t.Kind() {
	case reflect.String:
		return [][]string{path}
	case reflect.Pointer:
		return textFields(t.Elem(), path)
	case reflect.Slice:
		return textFields(t.Elem(), append(path[:len(path):len(path)], "0"))
	case reflect.Struct:
		for _, name := range strictyaml.FieldNames(t) {
			paths = append(paths, textFields(t.Field(strictyaml.FieldsOf(t)[name]).Type, append(path[:len(path):len(path)], name))...)
		}
	}
	return paths
}

func setAt(into any, path []string, value string) any {
	if len(path) == 0 {
		return value
	}
	if list, _ := into.([]any); path[0] == "0" {
		if len(list) == 0 {
			list = []any{nil}
		}
		list[0] = setAt(list[0], path[1:], value)
		return list
	}
	object, _ := into.(map[string]any)
	if object == nil {
		object = map[string]any{}
	}
	object[path[0]] = setAt(object[path[0]], path[1:], value)
	return object
}

// reportWith returns the report about base with a YAML scalar at path.
func reportWith(t *testing.T, path []string, scalar string) string {
	var doc any
	if err := yaml.Unmarshal([]byte(base), &doc); err != nil {
		t.Fatal(err)
	}
	text, err := yaml.Marshal(setAt(doc, path, "PLACE"))
	if err != nil {
		t.Fatal(err)
	}
	_, warnings, err := Parse("f", []byte(strings.Replace(string(text), "PLACE", scalar, 1)))
	return report(warnings, err)
}

func TestNoTextFieldTakesAControlCharacter(t *testing.T) {
	random, controls := rand.New(rand.NewPCG(4, 7)), []rune{0, 1, 7, 8, 11, 12, 0x1b, 0x1f, 0x7f, 0x85, 0x9b, 0x2028, 0x2029}
	paths := textFields(reflect.TypeFor[Cluster](), nil)
	if len(paths) < 80 {
		t.Fatalf("only %d fields", len(paths))
	}
	for _, path := range paths {
		r, at := controls[random.IntN(len(controls))], random.IntN(4)
		got := reportWith(t, path, fmt.Sprintf(`"%s\u%04x%s"`, "abc"[:at], r, "abc"[at:]))
		if !strings.Contains(got, fmt.Sprintf("control character %U", r)) || strings.ContainsRune(got, r) {
			t.Errorf("%v with %U: %q", path, r, got)
		}
	}
}

func TestNoEmptyValueLeavesAGapInASentence(t *testing.T) {
	gap := regexp.MustCompile(`(?m)  | [;,:]|[ :;]$|%!`)
	for _, path := range textFields(reflect.TypeFor[Cluster](), nil) {
		for _, empty := range []string{`""`, "null"} {
			if got := reportWith(t, path, empty); gap.MatchString(got) {
				t.Errorf("%v: %s: %s", path, empty, got)
			}
		}
	}
}
