package upstream_test

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/serverurl"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/fake/mirror/miniature"
)

// without answers 404 for paths that contain all words of one pattern.
func without(next http.Handler, patterns ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		for _, pattern := range patterns {
			matches := true
			for word := range strings.FieldsSeq(pattern) {
				matches = matches && strings.Contains(r.URL.Path, word)
			}
			if matches {
				http.NotFound(w, r)
				return
			}
		}
		next.ServeHTTP(w, r)
	}
}

func origins(b *bundle.Bundle) map[string]bundle.Origin {
	all := map[string]bundle.Origin{}
	for _, item := range b.Manifest().Items {
		all[item.Origin.URL] = item.Origin
	}
	return all
}

// logged fetches everything, and returns the warnings too.
func logged(t *testing.T, s inventory.Software, prepare func(*upstream.Fetcher)) (map[string]bundle.Origin, string, error) {
	var log strings.Builder
	f, err := upstream.New(upstream.Options{Software: s, Log: &log})
	must(t, err)
	if prepare != nil {
		prepare(f)
	}
	b, err := f.Fetch(t.Context(), everything(runtime.GOARCH))
	if err != nil {
		return nil, log.String(), err
	}
	return origins(b), log.String(), nil
}

func TestPins(t *testing.T) {
	m := miniature.New(t)
	miniature.Serve(t, m, m)
	another := func(f *upstream.Fetcher) {
		f.Pin(map[string]string{upstream.FlannelImage: "sha256:" + strings.Repeat("0", 64)})
	}
	first, log, err := logged(t, inventory.Software{}, another)
	if must(t, err); !strings.Contains(log, path.Base(upstream.FlannelImage)+" is not verified: the mirror has") {
		t.Errorf("no warning of the mirror's own build:\n%s", log)
	}
	checker := fetcher(t)
	another(checker)
	checked, _, err := checker.Check(t.Context(), []upstream.Request{everything(runtime.GOARCH)})
	differs := func(c upstream.Checked) bool { return c.Name == upstream.FlannelImage && c.Status == "differs" }
	if must(t, err); !slices.ContainsFunc(checked, differs) {
		t.Errorf("the check does not report the mirror's own build: %+v", checked)
	}
	pins := map[string]string{}
	for _, ref := range []string{upstream.BusyBoxImage, upstream.FlannelImage} {
		pins[ref] = "sha256:" + first[ref].SHA256
	}
	pinned := func(f *upstream.Fetcher) { f.Pin(pins); f.TreatAsUpstream() }

	must(t, m.Image(mirror.Image{Ref: upstream.FlannelImage, User: "moved"}, miniature.Both))
	miniature.Serve(t, m, without(m, "/busybox/ .sig"))
	got, _, err := logged(t, inventory.Software{}, pinned)
	if must(t, err); got[upstream.FlannelImage].SHA256 != first[upstream.FlannelImage].SHA256 {
		t.Error("a moved tag was followed")
	}

	miniature.Serve(t, m, without(m, pins[upstream.FlannelImage]))
	_, _, err = logged(t, inventory.Software{}, pinned)
	wantError(t, err, "not the pinned", "skipSignatures: [flannel]")
	got, _, err = logged(t, inventory.Software{SkipSignatures: []string{"images"}}, pinned)
	if must(t, err); !got[upstream.FlannelImage].SignatureSkipped {
		t.Error("the skip is not recorded")
	}
}

func TestAMirrorMustHaveThePinnedImage(t *testing.T) {
	m := miniature.New(t)
	miniature.Serve(t, m, m)
	first, _, err := logged(t, inventory.Software{}, nil)
	must(t, err)
	digest := first[upstream.FlannelImage].SHA256
	pinned := func(f *upstream.Fetcher) {
		f.Pin(map[string]string{upstream.FlannelImage: "sha256:" + digest})
		f.AsIfSignersWereBuiltIn()
	}
	must(t, m.Image(mirror.Image{Ref: upstream.FlannelImage, User: "rebuilt"}, miniature.Both))

	miniature.Serve(t, m, m)
	got, _, err := logged(t, inventory.Software{}, pinned)
	if must(t, err); got[upstream.FlannelImage].SHA256 != digest {
		t.Error("the mirror's tag was followed")
	}
	got, _, err = logged(t, inventory.Software{SkipSignatures: []string{"flannel"}}, pinned)
	if must(t, err); got[upstream.FlannelImage].SHA256 == digest || !got[upstream.FlannelImage].SignatureSkipped {
		t.Errorf("want the mirror's own build, and the skip recorded: %+v", got[upstream.FlannelImage])
	}
	miniature.Serve(t, m, without(m, "sha256:"+digest))
	_, _, err = logged(t, inventory.Software{}, pinned)
	wantError(t, err, "not the pinned", "skipSignatures: [flannel")
}

func TestAbsentAndWrongSignaturesAreReportedTogether(t *testing.T) {
	m, stranger := miniature.New(t), miniature.New(t)
	miniature.Serve(t, m, without(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/kubectl") || strings.Contains(r.URL.Path, "/dists/") {
			stranger.ServeHTTP(w, r)
		} else {
			m.ServeHTTP(w, r)
		}
	}), "/kube-proxy/ .sig", "/kube-apiserver/ .sig"))
	_, err := fetch(t, "runc")
	wantError(t, err, "kube-proxy:v1.38.99 has no signature", "skipSignatures: [kube-apiserver, kube-proxy, runc]", "kubectl was not verified", "extraTrust")
	_, err = fetch(t, "kube-apiserver", "kube-proxy", "runc")
	wantError(t, err, "kubectl was not verified")

	extra := filepath.Join(t.TempDir(), "new.pem")
	must(t, os.Link(stranger.Trust(), extra))
	got, _, err := logged(t, inventory.Software{ExtraTrust: extra, SkipSignatures: []string{"images"}}, nil)
	must(t, err)
	for url, o := range got {
		if added := strings.HasSuffix(url, "/kubectl") || strings.HasSuffix(url, ".deb"); added != strings.HasSuffix(o.SignedBy, "(according to new.pem)") {
			t.Errorf("%s is signed by %q", url, o.SignedBy)
		}
	}
}

func TestSignaturesElsewhere(t *testing.T) {
	const pause, promotion = "registry.k8s.io/pause:3.10.99", "https://k8s.io/promo-tools/promotion/v1"
	m := miniature.New(t)
	for _, row := range []struct{ name, predicate, subject, want string }{
		{"cosign's bundle", "https://sigstore.dev/cosign/sign/v1", "", ""},
		{"the promoter's record", promotion, "registry.k8s.io/pause", ""},
		{"of another image", promotion, "registry.k8s.io/etcd", "was not verified"},
		{"a scan", "https://openvex.dev/ns", "", "has no signature"},
	} {
		must(t, m.Refer(pause, row.predicate, row.subject))
		for _, lacks := range []string{"/referrers/", "/manifests/sha256-"} {
			t.Run(row.name+" without "+lacks, func(t *testing.T) {
				miniature.Serve(t, m, without(m, "/pause/ .sig", "/pause/ "+lacks))
				if _, err := fetch(t); row.want == "" {
					must(t, err)
				} else {
					wantError(t, err, row.want)
				}
			})
		}
	}
	miniature.Serve(t, m, without(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = strings.Replace(r.URL.Path, "/k8s-artifacts-prod/images", "", 1)
		m.ServeHTTP(w, r)
	}), "/v2/kube-proxy/ .sig"))
	_, _, err := logged(t, inventory.Software{}, func(f *upstream.Fetcher) { f.Pin(nil); f.TreatAsUpstream() })
	must(t, err)
}

func TestAStaleLoginFallsBackToAnonymous(t *testing.T) {
	m := miniature.New(t)
	for want, config := range map[string]string{"was rejected": `{"auths":{"HOST":{"auth":"LOGIN"}}}`, "cannot be read": `{"credsStore":"that-is-gone"}`} {
		server := miniature.Serve(t, m, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch _, _, login := r.BasicAuth(); {
			case login:
				w.WriteHeader(http.StatusForbidden)
			case r.URL.Path == "/token":
				_, _ = fmt.Fprint(w, `{"token":"public"}`)
			case r.URL.Path == "/v2/":
				w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token"`)
				w.WriteHeader(http.StatusUnauthorized)
			default:
				m.ServeHTTP(w, r)
			}
		}))
		dir := t.TempDir()
		t.Setenv("DOCKER_CONFIG", dir)
		config = strings.NewReplacer("HOST", server.Listener.Addr().String(), "LOGIN", base64.StdEncoding.EncodeToString([]byte("me:old"))).Replace(config)
		must(t, os.WriteFile(filepath.Join(dir, "config.json"), []byte(config), 0o600))
		if _, log, err := logged(t, inventory.Software{}, nil); err != nil || strings.Count(log, want) != 1 {
			t.Errorf("%v, want one warning with %q:\n%s", err, want, log)
		}
	}
}

func TestEachSourceHasItsMirror(t *testing.T) {
	m := miniature.New(t)
	moved := strings.NewReplacer("/v2/flannel/", "/v2/flannel-io/", "/v2/hub/", "/v2/", "/k8s/", "/files/dl.k8s.io/")
	server := miniature.Serve(t, m, without(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = moved.Replace(r.URL.Path)
		m.ServeHTTP(w, r)
	}), "/v2/flannel-io/", "/v2/cloudnativelabs/", "/dl.k8s.io/"))
	t.Setenv(upstream.EnvMirrorFor, "dl.k8s.io="+strings.Replace(server.URL, "//", "//me:hunter2@", 1)+"/k8s")
	got, _, err := logged(t, inventory.Software{MirrorFor: map[string]string{
		"ghcr.io": server.URL + "/unused", "ghcr.io/flannel-io": server.URL + "/flannel", "docker.io": server.URL + "/hub",
	}}, nil)
	if must(t, err); !strings.HasSuffix(got[upstream.KubeRouterImage].Mirror, "/hub") || strings.Contains(fmt.Sprint(got), "hunter2") {
		t.Errorf("the origins are %v", got)
	}
}

func TestTheEtcdStep(t *testing.T) {
	m := miniature.New(t)
	const later = "registry.k8s.io/etcd:3.6.19-0"
	must(t, m.Image(mirror.Image{Ref: later}, miniature.Both))
	for want, lacks := range map[string]string{upstream.EtcdStepImage: "/tags/list", later: "/3.6.18-0"} {
		miniature.Serve(t, m, without(m, lacks))
		if got, _, err := logged(t, inventory.Software{}, nil); got[want].URL == "" {
			t.Errorf("without %s, the step is not %s: %v", lacks, want, err)
		}
	}
	miniature.Serve(t, m, without(m, "/tags/list", "/3.6."))
	r := everything(runtime.GOARCH)
	r.WithoutEtcdStep = true
	_, err := fetcher(t).Fetch(t.Context(), r)
	must(t, err)
}

func TestARateLimitNamesTheWaysOut(t *testing.T) {
	m := miniature.New(t)
	miniature.Serve(t, m, m.Broken("/v2.12.1", mirror.Faults["answers 429"]))
	_, err := fetch(t)
	wantError(t, err, "docker login", "networkPolicy: ignore")
}

func TestAnArchiveThatIsBeingUpdated(t *testing.T) {
	m := miniature.New(t)
	miniature.Serve(t, m, without(m, "/Packages.gz"))
	_, err := fetch(t)
	must(t, err)

	var once sync.Once
	var loads atomic.Int32
	miniature.Serve(t, m, without(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "-updates/InRelease") {
			loads.Add(1)
		} else if strings.Contains(r.URL.Path, "-updates/") {
			once.Do(func() { _ = m.Suite("https://deb.debian.org/debian", "bookworm-updates", miniature.Both, "\n", nil) })
		}
		m.ServeHTTP(w, r)
	}), "/by-hash/"))
	if _, err = fetch(t); err != nil || loads.Load() != 2 {
		t.Errorf("InRelease was loaded %d times: %v", loads.Load(), err)
	}
}

func TestUbuntusArm64HasMoved(t *testing.T) {
	d, err := distribution.Parse("resolute")
	must(t, err)
	for _, archive := range []string{"https://archive.ubuntu.com/ubuntu", "https://ports.ubuntu.com/ubuntu-ports"} {
		m := miniature.New(t)
		must(t, miniature.Packages(m, d, archive))
		miniature.Serve(t, m, m)
		r := everything("arm64")
		r.Distributions = []*distribution.Distribution{d}
		_, err := fetcher(t).Fetch(t.Context(), r)
		must(t, err)
	}
}

func TestEveryArchiveCanHaveAMirror(t *testing.T) {
	for _, d := range distribution.All() {
		for _, r := range append(d.Repositories("amd64"), d.Repositories("arm64")...) {
			_, err := serverurl.SourceMirror(strings.TrimPrefix(r.URL, "https://"), "mirror.example.com")
			must(t, err)
		}
	}
}

// The scope is that of earlier releases, whose caches must stay usable.
func TestUnusedSettingsKeepTheCachesScope(t *testing.T) {
	m := miniature.New(t)
	server := miniature.Serve(t, m, m)
	_, err := fetch(t)
	must(t, err)
	trusted, err := os.ReadFile(m.Trust())
	must(t, err)
	scope := sha256.Sum256(fmt.Appendln(trusted, 1, server.URL+"/files", server.Listener.Addr().String(), []string{}))
	cached(t, fmt.Sprintf("lists/%.8x/etcd+v3.6.11+or+a+later+patch+*", scope))
}
