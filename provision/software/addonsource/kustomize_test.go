package addonsource

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ha-install/ha-install/inventory"
)

func kustomization(t *testing.T, files map[string]string) string {
	dir, all := t.TempDir(), fstest.MapFS{}
	for name, text := range files {
		all[name] = &fstest.MapFile{Data: []byte(text)}
	}
	if err := os.CopyFS(dir, all); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestAKustomizationIsBuilt(t *testing.T) {
	dir := kustomization(t, map[string]string{
		"base/kustomization.yaml": "resources: [pod.yaml]",
		"base/pod.yaml":           "{apiVersion: v1, kind: Pod, metadata: {name: p}}",
		"prod/kustomization.yaml": "resources: [../base]\nnamespace: shop\nnamePrefix: prod-\n",
		"prod/unnamed.yaml":       "{apiVersion: v1, kind: Pod, metadata: {name: unnamed}}",
	})
	load := func(path string) (*Source, error) {
		return loader(t).Load(t.Context(), inventory.Addon{Name: "addon", Manifest: filepath.Join(dir, path)})
	}
	var digest string
	for _, path := range []string{"prod", "prod/kustomization.yaml"} {
		s, err := load(path)
		if err != nil {
			t.Fatal(err)
		}
		r, err := s.Render(t.Context(), Target{})
		if err != nil || len(r.Objects) != 1 || !strings.Contains(names(r.Objects), "Pod shop/prod-p") {
			t.Errorf("%s: got %s, %v", path, names(r.Objects), err)
		}
		digest = s.Digest
	}
	if err := os.WriteFile(dir+"/base/pod.yaml", []byte("{apiVersion: v1, kind: Pod, metadata: {name: q}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if s, err := load("prod"); err != nil || s.Digest == digest {
		t.Errorf("a change to the base keeps the digest: %v", err)
	}
	if _, err := load("."); !strings.Contains(fmt.Sprint(err), "name its directory as the manifest") {
		t.Errorf("the directory above both: %v", err)
	}
}

func TestAKustomizationDownloadsNothing(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("it fetched %s", r.URL) }))
	defer server.Close()
	for _, text := range []string{
		"resources: [%q]", "bases: [%q]", "components: [%q]", "patches: [{path: %q}]", "patchesStrategicMerge: [%q]",
		"configMapGenerator: [{name: a, envs: [%q]}]", "secretGenerator: [{name: a, files: [%q]}]",
	} {
		dir := kustomization(t, map[string]string{
			"kustomization.yaml":      "resources: [base]",
			"base/kustomization.yaml": fmt.Sprintf(text, server.URL+"/a.yaml"),
		})
		_, err := loader(t).Load(t.Context(), inventory.Addon{Name: "addon", Manifest: dir})
		if !strings.Contains(fmt.Sprint(err), "base/kustomization.yaml names "+server.URL+"/a.yaml, which is not on this machine") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
