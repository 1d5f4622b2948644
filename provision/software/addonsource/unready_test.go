package addonsource

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

// valuesOf returns the values that a chart gets, or the error.
func valuesOf(t *testing.T, a inventory.Addon) string {
	a.Name, a.Chart = "web", passwordChart(t, map[string]string{})
	s, err := loader(t).Load(t.Context(), a)
	if err != nil {
		return err.Error()
	}
	r, err := s.Render(t.Context(), Target{})
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(r.Release.Content().Values)
}

func fileWith(t *testing.T, name, text string) string {
	return filepath.Join(write(t, map[string]string{name: text}), name)
}

func TestPathsOfValuesAreThoseOfHelm(t *testing.T) {
	const text = `{a,b\c=1}`
	t.Setenv("TEXT", text)
	file := fileWith(t, "values.yaml", "env: [{name: A}, {name: B, value: b}]")
	for path, want := range map[string]string{
		"env[0].value":   "map[env:[map[name:A value:$] map[name:B value:b]] list:[x]]",
		"list[1]":        "list:[x $]",
		"new[1][0]":      "new:[<nil> [$]]",
		`notes.a\.b/c`:   "notes:map[a.b/c:$]",
		"plain.a=b":      "plain:map[a=b:$]",
		"plain.a[b]":     "plain:map[a[b]:$]",
		"env[0].name[1]": "valuesFromEnv: cannot set env[0].name[1]",
	} {
		got := valuesOf(t, inventory.Addon{ValuesFile: file, Values: map[string]any{"list": []any{"x"}}, ValuesFromEnv: map[string]string{path: "TEXT"}})
		if !strings.Contains(got, strings.ReplaceAll(want, "$", text)) {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestFilesThatAnotherToolMustTreatFirst(t *testing.T) {
	const object, value = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\n", "ENC[AES256_GCM,data:AA,iv:AA,tag:AA,type:str]"
	for text, want := range map[string]string{
		object + "stringData:\n  password: " + value + "\n":                                   "line 5: a value is encrypted with SOPS",
		object + "stringData:\n  password: !vault |\n    $ANSIBLE_VAULT;1.1;AES256\n    31\n": "line 5: the text is encrypted with Ansible Vault",
		"$ANSIBLE_VAULT;1.1;AES256\n3132\n":                                                   "encrypted with Ansible Vault",
		"\x00GITCRYPT\x00\x01\x02":                                                            "encrypted with git-crypt",
		"-----BEGIN PGP MESSAGE-----\n\nAA\n":                                                 "encrypted with GnuPG",
		"age-encryption.org/v1\n-> X25519 AA\n":                                               "encrypted with age",
		object + "type: {{ .Values.type }}\n":                                                 "line 4: the file is a template",
		object + "type: {{ requiredEnv \"TYPE\" | quote }}\n":                                 "line 4: the file is a template",
		object + "note: '{{ a }}'\n{{- if .Values.a }}\ntype: a\n{{- end }}\n":                "line 5: the file is a template",
		object + "{% if a %}\ntype: a\n{% endif %}\n":                                         "line 4: the file is a template",
		object + "note: '{{ a }}'\n\tb: c\n":                                                  "!template",
		object + "note: '{{ .Release.Name }}'\n":                                              "!line",
		object + "note: 'a value such as " + value + " is refused'\n":                         "!line",
		"apiVersion: isindir.github.com/v1alpha3\nkind: SopsSecret\nmetadata: {name: a}\nspec:\n  a: " + value + "\nsops:\n  mac: " + value + "\n": "!line",
	} {
		file := fileWith(t, "a.yaml", text)
		want, absent := strings.CutPrefix(want, "!")
		for _, got := range []string{valuesOf(t, inventory.Addon{ValuesFile: file}), rendered(t, inventory.Addon{Manifest: file})} {
			if strings.Contains(got, want) == absent {
				t.Errorf("%q: got %q, want %q (absent: %t)", text, got, want, absent)
			}
		}
	}
	inline := inventory.Addon{Values: map[string]any{"env": []any{"a", map[string]any{"value": value}}}}
	if got := valuesOf(t, inline); !strings.Contains(got, "values.env[1].value: a value is encrypted with SOPS") {
		t.Errorf("got %s", got)
	}
}

// The formats are those with which sops 3.13 decrypts these files.
func TestSOPSIsToldTheFormat(t *testing.T) {
	const sum = `"sops": {"mac": "ENC[AES256_GCM,data:AA]"}}`
	const asJSON, whole = `{"password": "ENC[AES256_GCM,data:AA]", ` + sum, `{"data": "ENC[AES256_GCM,data:AA]", ` + sum
	program := filepath.Join(t.TempDir(), "sops")
	const script = "#!/bin/sh\nfor file; do :; done\ngrep -q AES256 \"$file\" && echo \"format: $3-$5\"\n"
	if err := os.WriteFile(program, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", filepath.Dir(program)+":"+os.Getenv("PATH"))
	for _, r := range []struct{ name, text, want string }{
		{"values.yaml.enc", ciphertext, "yaml"}, {"values.sops", ciphertext, "yaml"}, {"values.json", ciphertext, "yaml"}, {"values.yaml", asJSON, "yaml"},
		{"values.json.enc", asJSON, "json"}, {"values.json", whole, "json"}, {"values.enc", whole, "binary"}, {"values.yaml", whole, "binary"},
		{"utf-16.yaml", "\xff\xfe" + strings.Join(strings.Split(ciphertext, ""), "\x00") + "\x00", "yaml"},
	} {
		if got := valuesOf(t, inventory.Addon{ValuesFile: fileWith(t, r.name, r.text)}); got != "map[format:"+r.want+"-"+r.want+"]" {
			t.Errorf("%s: got %s, want %s", r.name, got, r.want)
		}
	}
}

func TestADirectoryThatSOPSLooksAfter(t *testing.T) {
	dir := write(t, map[string]string{
		".sops.yaml": "creation_rules: []", "a.yaml": "{apiVersion: v1, kind: Secret, metadata: {name: a}}", "a.yaml.enc": ciphertext, "b.yaml.enc": ciphertext,
	})
	issues, err := loader(t).Validate(nil, "", inventory.Addon{Manifest: dir})
	if err != nil || len(issues) != 1 || !strings.Contains(fmt.Sprint(issues[0]), "b.yaml.enc:1:1: warning: this encrypted file is not applied") {
		t.Errorf("got %v, %v", issues, err)
	}
}
