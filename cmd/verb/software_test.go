package verb

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/bundlecmd"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/fake/mirror/miniature"
)

const miniatureCatalog = " --kubernetes 1.38 --arch amd64,arm64 --distribution bookworm"

func TestSoftwareCheckReportsEveryMismatch(t *testing.T) {
	m, stranger := miniature.New(t), miniature.New(t)
	miniature.Serve(t, m, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch p := r.URL.Path; {
		case strings.HasSuffix(p, "/kubeadm.sig"), strings.HasSuffix(p, "/arm64/kubelet.sha256"):
			http.NotFound(w, r)
		case strings.Contains(p, "/runc/"):
			stranger.ServeHTTP(w, r)
		default:
			m.ServeHTTP(w, r)
		}
	}))
	var report bundlecmd.CheckReport
	if err := json.Unmarshal([]byte(says(t, "software check -o json"+miniatureCatalog, exitcode.Mismatch, "skipSignatures: [kubeadm]")), &report); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"kubeadm v1.38.99 amd64 unsigned", "kubelet v1.38.99 arm64 missing", "kubelet v1.38.99 amd64 ok", "packages for debian 12 arm64 ok",
		"runc " + upstream.Runc + " arm64 wrong-signature", upstream.FlannelImage + " amd64 ok", "registry.k8s.io/pause:3.10.99 amd64 ok"} {
		if !slices.ContainsFunc(report.Downloads, func(c upstream.Checked) bool { return c.Name+" "+c.Arch+" "+c.Status == want }) {
			t.Errorf("no %q in %+v", want, report)
		}
	}
	miniature.Serve(t, m, m)
	says(t, "software check --skip-signatures flannel --network-policy ignore"+miniatureCatalog, 0, "signed by krel-trust@")
	says(t, "software cache", 0, "holds 0 downloads")
	says(t, "software check --arch mips --mirror-for gcr.io=x", exitcode.Usage, "mips", "gcr.io")
}

func TestAMirrorWithOnlyTheListedSourcesIsEnough(t *testing.T) {
	m := miniature.New(t)
	server := miniature.Serve(t, m, m)
	var list bundlecmd.SourceList
	if err := json.Unmarshal([]byte(says(t, "software sources -o json"+miniatureCatalog, 0)), &list); err != nil {
		t.Fatal(err)
	}
	held := map[string]bool{}
	for _, s := range list.Sources {
		_, at, _ := strings.Cut(s.Mirror, server.Listener.Addr().String())
		if s.Kind == "image" {
			at = "/v2" + strings.Replace(at, ":", "/manifests/", 1)
		}
		held[at] = true
	}
	partOfImage := regexp.MustCompile(`^/v2/$|^/cdn/|/(blobs|manifests)/sha256:`)
	miniature.Serve(t, m, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !held[r.URL.Path] && !partOfImage.MatchString(r.URL.Path) {
			t.Errorf("%s is not listed", r.URL.Path)
		}
		m.ServeHTTP(w, r)
	}))
	says(t, "bundle create -o "+t.TempDir()+strings.Replace(miniatureCatalog, "1.38", miniature.Version, 1), 0)
}

func TestSoftwareCache(t *testing.T) {
	withMirror(t)
	says(t, "bundle create --network-policy ignore --distribution none", 0)
	if out := says(t, "software cache", 0, "kubelet v1.38.99", " ready ", "signed by krel-staging@"); strings.Contains(out, "kube-router") {
		t.Errorf("kube-router was downloaded:\n%s", out)
	}
	file := writeInventory(t, func(text string) string {
		return strings.Replace(text, "{bundle: bundle.tar}", "{skipSignatures: [runc]}", 1)
	})
	says(t, "software cache "+file, 0, " other settings ")
	if err := os.RemoveAll(filepath.Join(os.Getenv(upstream.EnvCache), "software", "items")); err != nil {
		t.Fatal(err)
	}
	says(t, "software cache -o json", 0, `"complete": false`)
}
