package addonsource

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/ha-install/ha-install/inventory"
)

// archive returns a chart whose one object is named after its version.
func archive(t *testing.T, version string) (data []byte, sum string) {
	var out bytes.Buffer
	zipped := gzip.NewWriter(&out)
	files := tar.NewWriter(zipped)
	err := files.AddFS(fstest.MapFS{
		"web/Chart.yaml":       {Data: []byte("apiVersion: v2\nname: web\nversion: " + version)},
		"web/templates/a.yaml": {Data: []byte("{apiVersion: v1, kind: ConfigMap, metadata: {name: 'v{{ .Chart.Version }}'}}")},
	})
	if err != nil || files.Close() != nil || zipped.Close() != nil {
		t.Fatal("cannot pack the chart", err)
	}
	return out.Bytes(), fmt.Sprintf("%x", sha256.Sum256(out.Bytes()))
}

// chartServer is a repository and a registry. It counts the requests for the index.
func chartServer(t *testing.T) (url, sum string, asked *atomic.Int32) {
	one, sum := archive(t, "1.0.0")
	two, _ := archive(t, "2.0.0")
	asked = new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body []byte
		switch r.URL.Path {
		case "/charts/index.yaml":
			asked.Add(1)
			body = fmt.Appendf(nil, `entries: {web: [{version: v2.0.0, urls: [../two.tgz]}, {version: 1.0.0, urls: [one.tgz], digest: %s},
 {version: 0.9.0, urls: [../two.tgz], digest: %s}, {version: 0.8.0, urls: ["oci://%s/charts/web:1.0.0_b"]}]}`, sum, strings.Repeat("a", 64), r.Host)
		case "/charts/one.tgz", "/v2/charts/web/blobs/sha256:" + sum:
			body = one
		case "/two.tgz":
			body = two
		case "/v2/":
		case "/v2/charts/web/manifests/1.0.0_b":
			body = fmt.Appendf(nil, `{"schemaVersion": 2, "layers": [{"mediaType": "application/vnd.cncf.helm.chart.content.v1.tar+gzip", "digest": "sha256:%s", "size": %d}]}`, sum, len(one))
		case "/v2/images/web/manifests/1.0.0":
			body = []byte(`{"schemaVersion": 2}`)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write(body)
	}))
	t.Cleanup(server.Close)
	return server.URL, sum, asked
}

func TestChartsFromServers(t *testing.T) {
	url, sum, _ := chartServer(t)
	repository, registry, wrong := url+"/charts?token=hunter2", "oci"+strings.TrimPrefix(url, "http"), strings.Repeat("0", 64)
	for _, row := range []struct {
		addon inventory.Addon
		want  string
	}{
		{inventory.Addon{Repository: repository, Chart: "web", Version: "1.0.0"}, "ConfigMap default/v1.0.0"},
		{inventory.Addon{Repository: repository, Chart: "web", Version: "2.0.0"}, "ConfigMap default/v2.0.0"},
		{inventory.Addon{Repository: repository, Chart: "web", Version: "0.8.0"}, "ConfigMap default/v1.0.0"},
		{inventory.Addon{Repository: repository, Chart: "web", Version: "0.9.0"}, "does not match the digest in the index"},
		{inventory.Addon{Repository: repository, Chart: "web", Version: "1.0.0", SHA256: wrong}, "sha256"},
		{inventory.Addon{Repository: repository, Chart: "web", Version: "3.0.0"}, "has no version 3.0.0 of web; it lists v2.0.0 first"},
		{inventory.Addon{Repository: repository, Chart: "other", Version: "1.0.0"}, "has no chart other"},
		{inventory.Addon{Chart: registry + "/charts/web", Version: "1.0.0+b", SHA256: "sha256:" + sum}, "ConfigMap default/v1.0.0"},
		{inventory.Addon{Chart: registry + "/charts/web", Version: "1.0.0+b", SHA256: wrong}, "expected " + wrong},
		{inventory.Addon{Chart: registry + "/images/web", Version: "1.0.0"}, "not a Helm chart"},
	} {
		row.addon.Name = "addon"
		s, err := loader(t).Load(t.Context(), row.addon)
		got := fmt.Sprint(err)
		if err == nil {
			r, err := s.Render(t.Context(), Target{})
			got = fmt.Sprint(names(r.Objects), err, s.Location())
		}
		if !strings.Contains(got, row.want) || strings.Contains(got, "hunter2") {
			t.Errorf("got %s, want %s", got, row.want)
		}
	}
}

func TestAnIndexIsReadOnceAndNotAtAllForAPinnedChart(t *testing.T) {
	url, sum, asked := chartServer(t)
	l := loader(t)
	addons := []inventory.Addon{
		{Name: "a", Repository: url + "/charts/", Chart: "web", Version: "1.0.0", SHA256: sum},
		{Name: "b", Repository: url + "/charts", Chart: "web", Version: "2.0.0"},
	}
	for _, some := range [][]inventory.Addon{addons, addons[:1]} {
		if _, err := l.LoadAll(t.Context(), some); err != nil || asked.Load() != 1 {
			t.Errorf("%d requests, %v", asked.Load(), err)
		}
	}
}

func TestANewVersionWithTheOldSumIsRefused(t *testing.T) {
	url, sum, _ := chartServer(t)
	l, a := loader(t), inventory.Addon{Name: "a", Repository: url + "/charts", Chart: "web", Version: "1.0.0", SHA256: sum}
	if _, err := l.Load(t.Context(), a); err != nil {
		t.Fatal(err)
	}
	a.Version = "2.0.0"
	if _, err := l.Load(t.Context(), a); !strings.Contains(fmt.Sprint(err), "its sha256 is that of version 1.0.0") {
		t.Error(err)
	}
}

// A changed digest would apply the addon again.
func TestADownloadHasTheDigestOfItsFile(t *testing.T) {
	url, sum, _ := chartServer(t)
	digests := map[string]bool{}
	for _, pin := range []string{"", sum} {
		s, err := loader(t).Load(t.Context(), inventory.Addon{Name: "a", Chart: url + "/charts/one.tgz", SHA256: pin})
		if err != nil {
			t.Fatal(err)
		}
		digests[s.Digest] = true
	}
	if len(digests) != 1 {
		t.Error(digests)
	}
}

func TestHelmsRulesHold(t *testing.T) {
	const header = "apiVersion: v2\nname: web\nversion: 1.0.0\n"
	for want, a := range map[string]inventory.Addon{
		"ConfigMap default/cache":        {Chart: "testdata/shop", Values: map[string]any{"cache": map[string]any{"enabled": true}}},
		"/greeting':":                    {Chart: "testdata/shop", Values: map[string]any{"greeting": 1}},
		"needs Kubernetes <1.30.0":       {Chart: write(t, map[string]string{"Chart.yaml": header + "kubeVersion: <1.30.0"})},
		"a library chart":                {Chart: write(t, map[string]string{"Chart.yaml": header + "type: library"})},
		"lacks the dependency db":        {Chart: write(t, map[string]string{"Chart.yaml": header + "dependencies: [{name: db}]"})},
		"Chart.yaml file is missing":     {Chart: write(t, map[string]string{"values.yaml": ""})},
		"may have 53 characters at most": {Chart: "testdata/shop", Name: strings.Repeat("a", 53)},
	} {
		a.Name += "a"
		var r Rendered
		s, err := loader(t).Load(t.Context(), a)
		if err == nil {
			r, err = s.Render(t.Context(), Target{})
		}
		if got := fmt.Sprint(names(r.Objects), err); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestALargeIndexIsReadOnlyWhenItsChartChanges(t *testing.T) {
	var chart atomic.Value
	var asked atomic.Int32
	padding := strings.Repeat("#"+strings.Repeat(" ", 1<<20)+"\n", 33)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := chart.Load().([]byte)
		if r.URL.Path == "/index.yaml" {
			asked.Add(1)
			body = fmt.Appendf(nil, "%sentries: {web: [{version: 1.0.0, urls: [web.tgz], digest: %x}]}", padding, sha256.Sum256(body))
		}
		_, _ = w.Write(body)
	}))
	defer server.Close()
	l, digests := loader(t), map[string]bool{}
	l.Entries = t.TempDir()
	for i, build := range []string{"a", "a", "b", "b"} {
		data, _ := archive(t, "1.0.0+"+build)
		chart.Store(data)
		s, err := l.Load(t.Context(), inventory.Addon{Name: "a", Repository: server.URL, Chart: "web", Version: "1.0.0"})
		if err != nil {
			t.Fatal(err)
		}
		if digests[s.Digest] = true; len(digests) != i/2+1 || int(asked.Load()) != i/2+1 {
			t.Errorf("load %d: %d charts, and %d requests for the index", i+1, len(digests), asked.Load())
		}
	}
}

func TestAChartMayHaveALargeFile(t *testing.T) {
	chart := packed(t, chartOf("web", map[string]string{"files/large": strings.Repeat("x", 6<<20)}))
	if _, err := loader(t).ReadArchive(inventory.Addon{Name: "a", Chart: "web"}, []byte(chart)); err != nil {
		t.Error(err)
	}
}
