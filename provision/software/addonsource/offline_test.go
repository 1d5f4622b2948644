package addonsource

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
)

func TestNeededImages(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("1", 64)
	pod := func(spec string) inventory.Addon {
		return inventory.Addon{Manifest: write(t, map[string]string{"a.yaml": "---\n{apiVersion: example.com/v1, kind: Toy, metadata: {name: a}, spec: {pods: [{" + spec + "}]}}"})}
	}
	for want, a := range map[string]inventory.Addon{
		"[docker.io/library/a:1 example.com:5000/b:2] [] <nil>": pod("initContainers: [{image: 'a:1'}], containers: [{image: 'example.com:5000/b:2'}, {image: 'a:1'}, {name: c}]"),
		"[quay.io/a" + digest + "] [] <nil>":                    pod("containers: [{image: 'quay.io/a:1" + digest + "'}]"),
		"[docker.io/library/a:latest] [] <nil>":                 pod("containers: [{image: a, imagePullPolicy: IfNotPresent}]"),
		"[a container always pulls a,":                          pod("containers: [{image: a}]"),
		"[a container always pulls a:1,":                        pod("containers: [{image: 'a:1', imagePullPolicy: Always}]"),
		`[] [left out "$IMAGE"`:                                 pod("containers: [{image: $IMAGE}]"),
		"[docker.io/x/listed:1 docker.io/x/web:1] [] <nil>":     {Chart: "testdata/chart", Values: map[string]any{"image": "x/web:1"}, Images: []string{"x/listed:1"}},
		"list all its images":                                   {Chart: "testdata/chart"},
		"[docker.io/x/listed:1] [the bundle gets only":          {Chart: "testdata/chart", Images: []string{"x/listed:1"}},
	} {
		a.Name = "web"
		s, err := loader(t).Load(t.Context(), a)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(s.NeededImages(t.Context())); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestABundleStandsInForTheServer(t *testing.T) {
	url, sum, asked := chartServer(t)
	a := inventory.Addon{Name: "web", Repository: url + "/charts", Chart: "web", Version: "1.0.0"}
	online, err := loader(t).Load(t.Context(), a)
	if err != nil {
		t.Fatal(err)
	}
	name, content, err := online.Download()
	if err != nil || fmt.Sprintf("%x", sha256.Sum256(content)) != sum {
		t.Fatal("the download is not the archive", err)
	}
	for _, row := range []struct {
		what, content, version, sum, want string
		requests                          int32
	}{
		{"the same chart", string(content), "1.0.0", "", online.Digest, 0},
		{"the same chart, pinned", string(content), "1.0.0", sum, online.Digest, 0},
		{"another sum", string(content), "1.0.0", strings.Repeat("0", 64), "bundle create --inventory", 1},
		{"another version", string(content), "3.0.0", "", "bundle create --inventory", 1},
		{"a damaged bundle", "x", "1.0.0", "", "in the bundle is damaged", 0},
	} {
		l, dir := loader(t), write(t, map[string]string{"file": row.content})
		item := bundle.Item{Path: "addons/" + name, Kind: bundle.KindAddon, Version: "1", SHA256: sum, Size: int64(len(content))}
		if l.Bundle, err = bundle.Assemble(l.Kubernetes, map[string][]bundle.Item{"amd64": {item}, "arm64": {item}}, func(bundle.Item) string { return filepath.Join(dir, "file") }); err != nil {
			t.Fatal(err)
		}
		asked.Store(0)
		a.Version, a.SHA256 = row.version, row.sum
		s, err := l.Load(t.Context(), a)
		got := fmt.Sprint(err)
		if err == nil {
			got = s.Digest
		}
		if !strings.Contains(got, row.want) || asked.Load() != row.requests {
			t.Errorf("%s: got %s after %d requests", row.what, got, asked.Load())
		}
	}
}
