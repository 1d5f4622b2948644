//go:build e2e

package e2e

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/lab"
)

var focus = flag.String("focus", ".", "the conformance tests to run, as a regular expression")

// conformance installs a cluster with two workers, and runs Kubernetes' own suite against it.
func conformance(t *testing.T) {
	dir := filepath.Join(theLab.Cache, lab.ConformanceDir)
	hosts := append(slices.Clone(baseHosts), "w-2")
	if err := theLab.Up(t.Context(), os.Stderr, hosts...); err != nil {
		t.Fatal(err)
	}
	recreate(t, hosts...)
	registry, ca := serveImages(t, theLab.Gateway, filepath.Join(dir, "mirror"))
	if lab.FromUpstream() {
		registry, ca = serveOnTheBridge(t, theLab.Gateway, relayTo("https://registry.k8s.io"))
	}
	path := writeInventory(t, hosts, func(d document) {
		d.spec()["registries"] = []map[string]any{{"name": "registry.k8s.io", "mirror": registry, "caFile": ca}}
	})
	ha(t, "apply", path).want(t, 0)

	specs := runSuite(t, filepath.Join(dir, "bin"), kubeconfigOf(t, path))
	passed := 0
	for _, s := range specs {
		if s.State == "passed" {
			passed++
		} else {
			t.Errorf("%s: %s: %.600s", s.State, s.name(), s.Failure.Message)
		}
	}
	t.Logf("%d of %d conformance tests passed", passed, len(specs))
	if len(specs) == 0 {
		t.Errorf("no conformance test matches %q", *focus)
	}
}

// serveImages returns the URL at which the lab's hosts reach a mirror, and the file of its CA.
func serveImages(t *testing.T, address, dir string) (url, caFile string) {
	t.Helper()
	images, err := mirror.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return serveOnTheBridge(t, address, images)
}

// relayTo passes pulls on to a registry, which the lab's hosts cannot reach. It follows redirects for them.
func relayTo(registry string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		request, err := http.NewRequestWithContext(r.Context(), r.Method, registry+r.URL.EscapedPath(), nil)
		var response *http.Response
		if err == nil {
			request.Header = r.Header
			response, err = http.DefaultClient.Do(request)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer response.Body.Close()
		maps.Copy(w.Header(), response.Header)
		w.WriteHeader(response.StatusCode)
		_, _ = io.Copy(w, response.Body) // containerd checks the digest
	}
}

func TestTheRelayFollowsRedirects(t *testing.T) {
	routes := http.NewServeMux()
	routes.Handle("/v2/pause/manifests/3", http.RedirectHandler("/region", http.StatusTemporaryRedirect))
	routes.HandleFunc("/region", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Accept"))
		_, _ = io.WriteString(w, "manifest") // the test misses it
	})
	registry := httptest.NewServer(routes)
	defer registry.Close()
	request, got := httptest.NewRequest(http.MethodGet, "/v2/pause/manifests/3", nil), httptest.NewRecorder()
	request.Header.Set("Accept", "index")
	if relayTo(registry.URL)(got, request); got.Code != http.StatusOK || got.Body.String() != "manifest" || got.Header().Get("Content-Type") != "index" {
		t.Errorf("%d %v %q", got.Code, got.Header(), got.Body)
	}
}

func serveOnTheBridge(t *testing.T, address string, images http.Handler) (url, caFile string) {
	t.Helper()
	bridge, err := net.Listen("tcp", net.JoinHostPort(address, "0"))
	if err != nil {
		t.Fatal(err)
	}
	chain, key, err := cert.GenerateSelfSignedCertKey(address, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	caFile = filepath.Join(t.TempDir(), "ca.crt")
	pair, err := tls.X509KeyPair(chain, key)
	if err := errors.Join(err, os.WriteFile(caFile, chain, 0o600)); err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: bridge, Config: &http.Server{Handler: images}, TLS: &tls.Config{Certificates: []tls.Certificate{pair}}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL, caFile
}

// spec is one test in Ginkgo's JSON report.
type spec struct {
	ContainerHierarchyTexts []string
	LeafNodeType            string
	LeafNodeText            string
	State                   string
	Failure                 struct{ Message string }
}

func (s spec) name() string {
	return strings.Join(append(slices.Clone(s.ContainerHierarchyTexts), s.LeafNodeText), " ")
}

// runSuite returns the tests that ran, and any setup that failed. Ginkgo runs the serial tests
// last, alone. Its log and reports stay in the lab's directory.
func runSuite(t *testing.T, bin, kubeconfig string) []spec {
	t.Helper()
	out := filepath.Join(theLab.Dir, "conformance")
	if err := os.RemoveAll(out); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(out, 0o700); err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(out, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	t.Logf("the suite writes to %s", log.Name())
	// Most tests wait, so many more run at once than there are cores.
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "ginkgo"), "--procs=12", "--timeout=3h", "--no-color", "--silence-skips",
		"--label-filter=Conformance", "--focus="+*focus, "--output-dir="+out, "--json-report=report.json", filepath.Join(bin, "e2e.test"),
		"--", "--kubeconfig="+kubeconfig, "--kubectl-path="+filepath.Join(bin, "kubectl"), "--dump-logs-on-failure=false")
	cmd.Stdout, cmd.Stderr, cmd.Dir = log, log, out
	ended := cmd.Run() // it fails with any test; the report says more
	data, err := os.ReadFile(filepath.Join(out, "report.json"))
	var suites []struct{ SpecReports []spec }
	if err != nil || json.Unmarshal(data, &suites) != nil || len(suites) != 1 {
		t.Fatalf("the suite left no report (%v); it ended with %v", err, ended)
	}
	specs := slices.DeleteFunc(suites[0].SpecReports, func(s spec) bool {
		return s.State == "skipped" && s.Failure.Message == "" || s.State == "passed" && s.LeafNodeType != "It"
	})
	if ended != nil && !slices.ContainsFunc(specs, func(s spec) bool { return s.State != "passed" }) {
		t.Errorf("the suite ended with %v", ended)
	}
	return specs
}
