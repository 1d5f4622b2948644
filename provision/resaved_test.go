package provision

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/resaved"
)

func TestResavedCAFiles(t *testing.T) {
	t.Parallel()
	site := &Site{Cluster: clusters.Prod(), BaseDir: baseDirs(t)[0]}
	want, err := site.givenCA()
	if err != nil {
		t.Fatal(err)
	}
	for form := range resaved.Pasted("") {
		for _, f := range want.Files() {
			name := filepath.Join(site.BaseDir, "pki", strings.TrimPrefix(f.Path, kube.PKIDir))
			if err := os.WriteFile(name, []byte(resaved.Pasted(string(f.Content))[form]), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := site.givenCA(); err != nil || got.Fingerprint() != want.Fingerprint() {
			t.Errorf("%s: %v", form, err)
		}
	}
}

func TestResavedManifests(t *testing.T) {
	t.Parallel()
	const object = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\ndata: {text: \"“é\u00a0”\"}\n"
	const asJSON = `{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}` + "\n"
	for _, plain := range []string{object + "---\n" + object, asJSON + asJSON} {
		want, _ := kube.Decode([]byte(plain))
		for form, text := range resaved.Saved(plain) {
			if got, err := new(Site).manifest(resaved.File(t, text)); err != nil || len(got) != 2 || !cmp.Equal(want, got) {
				t.Errorf("%s: %d objects, %v", form, len(got), err)
			}
		}
	}
}

func TestResavedPlan(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	plan, err := planOf(t.Context(), t, newWorld(t, c), c, baseDirs(t)[0])
	if err != nil {
		t.Fatal(err)
	}
	data, err := json.MarshalIndent(plan, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	for form, text := range resaved.Saved(string(data) + "\n") {
		if got, err := ReadPlan([]byte(text)); err != nil || got.Digest != plan.Digest {
			t.Errorf("%s: %v", form, err)
		}
	}
}
