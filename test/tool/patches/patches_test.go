package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
)

// listed has the releases by name. It fails for every other name.
type listed map[string]string

func (l listed) releases(_ context.Context, p pin) ([]string, error) {
	releases, known := l[p.name]
	if !known {
		return nil, errors.New("no answer")
	}
	return strings.Fields(releases), nil
}

func (listed) digest(_ context.Context, image string) (string, error) {
	return "DIGEST(" + image + ")", nil
}

func TestReport(t *testing.T) {
	etcd := func(tag string) pin {
		return pin{name: "registry.k8s.io/etcd", version: tag, image: true, withinMinor: true}
	}
	pins := []pin{
		{name: "silent", version: "v1.0.0"},
		{name: "empty", version: "v1.0.0"},
		{name: "runc", version: "v1.9.0"},
		{name: "current", version: "v2.4.4"},
		etcd("3.6.12-0"), etcd("3.7.3-0"),
		imagePin("r.example/plugin:v1.9.1-flannel3"),
		imagePin("r.example/bare:v1.0.0"),
	}
	var out strings.Builder
	err := report(t.Context(), &out, pins, listed{
		"empty":                "",
		"runc":                 "v1.9.0 v1.10.0 v1.9.1 v1.11.0-rc.1",
		"current":              "v2.4.3 v2.4.4 v2.5.0-beta.0",
		"registry.k8s.io/etcd": "3.6.12-0 3.6.19-0 v3.6.20 3.6.21-0-arm64 3.7.3-0 3.8.0-0 sha256-0a.sig",
		"r.example/plugin":     "v1.9.1-flannel3 v1.9.1-flannel4 latest",
		"r.example/bare":       "v1.0.0",
	})
	want := `- [ ] runc v1.10.0; ours is v1.9.0
- [ ] registry.k8s.io/etcd:3.6.19-0, with the digest DIGEST(registry.k8s.io/etcd:3.6.19-0); ours is 3.6.12-0
- [ ] r.example/plugin:v1.9.1-flannel4, with the digest DIGEST(r.example/plugin:v1.9.1-flannel4); ours is v1.9.1-flannel3
- [ ] r.example/bare:v1.0.0 is not pinned; its digest is DIGEST(r.example/bare:v1.0.0)
`
	if out.String() != want {
		t.Errorf("got:\n%swant:\n%s", &out, want)
	}
	if err == nil || err.Error() != "silent: no answer\nempty: its makers list no release like v1.0.0" {
		t.Errorf("the pins that could not be checked: %v", err)
	}
}

func TestEveryPinIsFoundAndUnderstood(t *testing.T) {
	pins, err := allPins(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pins {
		if newest, err := p.newestOf([]string{p.version}); err != nil || newest != p.version {
			t.Errorf("%+v: %q, %v", p, newest, err)
		}
	}
	for _, name := range []string{
		"helm.sh/helm/v4", "golang.org/x/vuln", "github.com/sigstore/cosign/v3", "github.com/goreleaser/nfpm/v2",
		"github.com/golangci/golangci-lint/v2", "github.com/rhysd/actionlint", "registry.k8s.io/etcd",
	} {
		if !slices.ContainsFunc(pins, func(p pin) bool { return p.name == name }) {
			t.Errorf("%s is not watched", name)
		}
	}
}
