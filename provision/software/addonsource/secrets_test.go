package addonsource

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

const ciphertext = "password: ENC[AES256_GCM,data:AA]\nsops:\n  mac: ENC[AES256_GCM,data:AA]\n"

func passwordChart(t *testing.T, more map[string]string) string {
	dir := write(t, map[string]string{"Chart.yaml": "{apiVersion: v2, name: web, version: 1.0.0}"})
	more["templates/a.yaml"] = "{apiVersion: v1, kind: ConfigMap, metadata: {name: 'is-{{ .Values.password }}-{{ (.Values.auth).key }}'}}"
	for name, text := range more {
		if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700), os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func rendered(t *testing.T, a inventory.Addon) string {
	a.Name = "web"
	s, err := loader(t).Load(t.Context(), a)
	if err != nil {
		return err.Error()
	}
	r, err := s.Render(t.Context(), Target{})
	return fmt.Sprint(names(r.Objects), " ", s.Encrypted, " ", err)
}

func TestSOPSDecryptsOrTheAddonIsRefused(t *testing.T) {
	files := write(t, map[string]string{"values.yaml": ciphertext, "secret.yaml": "kind: Secret\n" + ciphertext})
	chart := inventory.Addon{Chart: passwordChart(t, map[string]string{}), ValuesFile: filepath.Join(files, "values.yaml")}
	manifest := inventory.Addon{Manifest: filepath.Join(files, "secret.yaml")}
	for _, row := range []struct {
		sops  string
		addon inventory.Addon
		want  string
	}{
		{"echo 'password: plain'", chart, "ConfigMap default/is-plain- | true <nil>"},
		{"echo '{apiVersion: v1, kind: Secret, metadata: {name: plain}}' | { read -r o; echo \"---\n$o\"; }", manifest, "Secret default/plain | true <nil>"},
		{"echo 'no key for this file' >&2; exit 128", chart, "values.yaml: no key for this file"},
		{"", chart, "the program sops is not in PATH"},
		{"", manifest, "the program sops is not in PATH"},
	} {
		bin := t.TempDir()
		if t.Setenv("PATH", bin); row.sops != "" && os.WriteFile(filepath.Join(bin, "sops"), []byte("#!/bin/sh\n"+row.sops+"\n"), 0o700) != nil {
			t.Fatal("cannot write sops")
		}
		if got := rendered(t, row.addon); !strings.Contains(got, row.want) {
			t.Errorf("got %q, want %q", got, row.want)
		}
	}
}

func TestValuesFromTheEnvironment(t *testing.T) {
	a := inventory.Addon{Name: "web", Chart: passwordChart(t, map[string]string{}), Values: map[string]any{"password": "inline"}, ValuesFromEnv: map[string]string{"password": "ONE", "auth.key": "TWO"}}
	t.Setenv("ONE", "first")
	if t.Setenv("TWO", ""); !strings.Contains(rendered(t, a), "valuesFromEnv.auth.key names the environment variable TWO, which is empty") {
		t.Errorf("got %s", rendered(t, a))
	}
	digests := map[string]bool{}
	for _, value := range []string{"second", "third"} {
		t.Setenv("TWO", value)
		s, err := loader(t).Load(t.Context(), a)
		if got := rendered(t, a); err != nil || !strings.Contains(got, "is-first-"+value) || digests[s.Digest] {
			t.Fatalf("got %s, %v, or the digest of another value", got, err)
		}
		digests[s.Digest] = true
	}
}

func TestAChartCanSkipItsDefinitionsAndItsSchema(t *testing.T) {
	chart := passwordChart(t, map[string]string{
		"crds/toy.yaml":      "---\n{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: toys, annotations: {helm.sh/hook: crd-install}}}",
		"values.schema.json": `{"required": ["password"]}`,
	})
	for want, a := range map[string]inventory.Addon{
		"missing property 'password'":                  {Chart: chart},
		"CustomResourceDefinition default/toys Config": {Chart: chart, SkipSchema: true},
		"\nConfigMap default/is-- | false <nil>":       {Chart: chart, SkipSchema: true, SkipDefinitions: true},
	} {
		if got := "\n" + rendered(t, a); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestALoginGoesOnlyToItsServer(t *testing.T) {
	chart, _ := archive(t, "1.0.0")
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Error("another server got the login")
		}
		_, _ = w.Write(chart)
	}))
	defer other.Close()
	repository := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "me" || password != "hunter2" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = fmt.Fprintf(w, "entries: {web: [{version: 1.0.0, urls: ['%s/web.tgz']}]}", other.URL)
	}))
	defer repository.Close()
	a := inventory.Addon{Repository: repository.URL, Chart: "web", Version: "1.0.0", Login: &inventory.AddonLogin{Username: "me", PasswordFromEnv: "TOKEN"}}
	for password, want := range map[string]string{"hunter2": "ConfigMap default/v1.0.0", "hunter3": "401", "": "TOKEN, which is empty"} {
		t.Setenv("TOKEN", password)
		if got := rendered(t, a); !strings.Contains(got, want) || strings.Contains(got, "hunter") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
