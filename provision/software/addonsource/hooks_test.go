package addonsource

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

func TestHooksOfAManifest(t *testing.T) {
	var text strings.Builder
	for _, hook := range []string{"", "pre-delete", "post-delete", "Pre-Rollback", "test", "test-success", "crd-install", "pre-install, pre-delete", "post-upgrade"} {
		name, _, _ := strings.Cut(hook, ",")
		fmt.Fprintf(&text, "---\n{apiVersion: batch/v1, kind: Job, metadata: {name: 'j%s', annotations: {helm.sh/hook: %q}}}\n", name, hook)
	}
	s, err := loader(t).Load(t.Context(), inventory.Addon{Name: "a", Namespace: "n", Manifest: write(t, map[string]string{"a.yaml": text.String()})})
	if err != nil {
		t.Fatal(err)
	}
	for upgrade, want := range map[bool]string{
		false: "Job n/jpre-install | Job n/j Job n/jcrd-install | | Job n/jpost-upgrade |",
		true:  "| Job n/j Job n/jcrd-install | Job n/jpost-upgrade | Job n/jpre-install |",
	} {
		r, err := s.Render(t.Context(), Target{Upgrade: upgrade})
		if got := names(r.Before, r.Objects, r.After, r.Idle); err != nil || got != want {
			t.Errorf("got %s, %v\nwant %s", got, err, want)
		}
	}
}

func TestATokenInAURLIsHidden(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/gone" {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = fmt.Fprint(w, map[string]string{"/empty": "# nothing", "/broken": "a: [", "/gone": "no"}[r.URL.Path])
	}))
	defer server.Close()
	for _, path := range []string{"/empty", "/broken", "/gone"} {
		address := strings.Replace(server.URL, "://", "://me:hunter2@", 1) + path + "?private_token=hunter2#hunter2"
		if got := (&Source{Addon: inventory.Addon{Manifest: address}}).Location(); got != server.URL+path {
			t.Errorf("a plan would show %s", got)
		}
		for _, a := range []inventory.Addon{{Name: "a", Manifest: address}, {Name: "a", Chart: address}} {
			s, err := loader(t).Load(t.Context(), a)
			if err == nil {
				_, err = s.Render(t.Context(), Target{})
			}
			if text := fmt.Sprint(err); strings.Contains(text, "hunter2") || !strings.Contains(text, server.URL+path) {
				t.Error(text)
			}
		}
	}
}

func TestSourcesHaveASizeLimit(t *testing.T) {
	dir := write(t, map[string]string{"a.yaml": "", "b.yaml": "", "huge.txt": ""})
	for name, size := range map[string]int64{"a.yaml": 20 << 20, "b.yaml": 20 << 20, "huge.txt": 200 << 20} {
		if err := os.Truncate(dir+"/"+name, size); err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer server.Close()
	for _, a := range []inventory.Addon{
		{Manifest: dir + "/huge.txt"}, {Manifest: dir}, {Chart: "testdata/chart", ValuesFile: dir + "/a.yaml"},
		{Manifest: server.URL + "/huge.txt"}, {Manifest: server.URL + "/huge.txt", SHA256: strings.Repeat("0", 64)},
	} {
		if _, err := loader(t).Load(t.Context(), a); !errors.Is(err, usertext.ErrTooLarge) {
			t.Errorf("%s: %v", a.Source(), err)
		}
	}
}
