package upstream_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/templates/flannel"
	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/fake/mirror/miniature"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Fatalf("got %v, want an error with %q", err, text)
		}
	}
}

func fetcher(t *testing.T, skip ...string) *upstream.Fetcher {
	f, err := upstream.New(upstream.Options{Software: inventory.Software{SkipSignatures: skip}})
	must(t, err)
	return f
}

func everything(arch string) upstream.Request {
	return upstream.Request{Kubernetes: miniature.Version, Architectures: []string{arch},
		Distributions: distribution.All()[:1], Flannel: true, NetworkPolicy: true}
}

func fetch(t *testing.T, skip ...string) (*bundle.Bundle, error) {
	return fetcher(t, skip...).Fetch(t.Context(), everything(runtime.GOARCH))
}

// One architecture runs kubeadm, and the other reads its source.
func TestAnUnknownPatchGetsWhatItsKubeadmNames(t *testing.T) {
	const want = `binary/kubeadm signed
binary/kubelet signed
binary/kubectl signed masters
binary/containerd signed
binary/containerd-shim-runc-v2 signed
binary/ctr signed
binary/runc signed
cni-plugin/bridge
cni-plugin/host-local
cni-plugin/loopback
cni-plugin/portmap
cni-plugin/vlan
` + upstream.ProbeImage + ` signed probe
registry.k8s.io/kube-apiserver:v1.38.99 signed masters
registry.k8s.io/kube-controller-manager:v1.38.99 signed masters
registry.k8s.io/kube-scheduler:v1.38.99 signed masters
registry.k8s.io/kube-proxy:v1.38.99 signed
registry.k8s.io/coredns/coredns:v1.14.99 signed
registry.k8s.io/pause:3.10.99 signed
registry.k8s.io/etcd:3.7.5-0 signed masters
binary/etcdctl masters
binary/etcdutl masters
registry.k8s.io/etcd:3.6.18-0 signed masters etcd-step
` + flannel.Image + `
cni-plugin/flannel
` + upstream.KubeRouterImage + "\n"
	m := miniature.New(t)
	for _, arch := range miniature.Both {
		miniature.Serve(t, m, m)
		b, err := fetcher(t).Fetch(t.Context(), everything(arch))
		must(t, err)
		must(t, b.Verify(t.Context(), nil))
		got := ""
		for _, item := range b.For(inventory.RoleControlPlane) {
			line := append(item.Images, item.Path)[0]
			if strings.HasSuffix(item.Origin.SignedBy, " (according to trust.pem)") {
				line += " signed"
			}
			if !item.For(inventory.RoleWorker) {
				line += " masters"
			}
			got += strings.TrimSpace(line+" "+item.Purpose) + "\n"
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", arch, diff)
		}
		if got := b.Packages("debian 12", inventory.RoleLoadBalancer); len(got) != len(distribution.All()[0].Family.BalancerPackages) {
			t.Errorf("a balancer gets %v", got)
		}
	}
}

func cached(t *testing.T, pattern string) []string {
	dir, err := upstream.CacheDir()
	must(t, err)
	files, _ := filepath.Glob(filepath.Join(dir, pattern))
	if len(files) == 0 {
		t.Fatalf("the cache has no %s", pattern)
	}
	return files
}

func TestTheCacheHealsAndThenNeedsNoServer(t *testing.T) {
	m := miniature.New(t)
	server := miniature.Serve(t, m, m)
	first, err := fetch(t)
	must(t, err)
	wantSame := func() {
		t.Helper()
		b, err := fetch(t)
		must(t, err)
		must(t, b.Verify(t.Context(), nil))
		if diff := cmp.Diff(first.Manifest(), b.Manifest()); diff != "" {
			t.Error(diff)
		}
	}
	for _, pattern := range []string{"items/*", "lists/*/*"} {
		for _, file := range cached(t, pattern) {
			info, err := os.Stat(file)
			must(t, err)
			must(t, os.WriteFile(file, make([]byte, info.Size()), 0))
		}
		wantSame()
	}
	server.Close()
	wantSame()
	for _, file := range cached(t, "lists/*/*") {
		must(t, os.Chtimes(file, time.Unix(1, 0), time.Unix(1, 0)))
	}
	wantSame()
}

func TestABrokenServerIsNamedWithItsSetting(t *testing.T) {
	m := miniature.New(t)
	try := func(suffix, fault, setting string) {
		t.Run(suffix+" "+fault, func(t *testing.T) {
			server := miniature.Serve(t, m, m.Broken(suffix, mirror.Faults[fault]))
			t.Setenv(upstream.EnvMirrorFiles, strings.Replace(server.URL, "//", "//me:hunter2@", 1)+"/files")
			impatient, err := upstream.New(upstream.Options{Patience: 10 * time.Second})
			must(t, err)
			_, err = impatient.Fetch(t.Context(), everything(runtime.GOARCH))
			wantError(t, err, server.Listener.Addr().String(), suffix, "\nrun: ", setting)
			if strings.Contains(err.Error(), "hunter2") || strings.Contains(err.Error(), "skipSignatures") {
				t.Error(err)
			}
		})
	}
	for fault := range mirror.Faults {
		try("kubelet", fault, "spec.software.mirror.files")
	}
	try("kubelet.sha256", "lacks the file", "spec.software.mirror.files")
	try("kubelet.sig", "answers 429", "spec.software.mirror.files")
	try("haproxy_1_all.deb", "changes a byte", "spec.software.mirror.files")
	try("3.10.99", "changes a byte", "spec.software.mirror.images")
	try("3.10.99", "lacks the file", "spec.software.mirror.images")
}

// The stranger has the same files with the right sums, but its own keys.
func TestAStrangersSignatureIsRefusedUnlessSkipped(t *testing.T) {
	ours, stranger := miniature.New(t), miniature.New(t)
	for name, path := range map[string]string{
		"kubectl": "/kubectl", "containerd": "/containerd/", "runc": "/runc/", "pause": "/v2/pause/", "busybox": "/busybox/", "packages": "/dists/",
	} {
		t.Run(name, func(t *testing.T) {
			miniature.Serve(t, ours, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if strings.Contains(r.URL.Path, path) {
					stranger.ServeHTTP(w, r)
				} else {
					ours.ServeHTTP(w, r)
				}
			}))
			for range 2 { // the second comes from the cache
				b, err := fetch(t, name)
				must(t, err)
				if warning := b.Manifest().SignatureWarning(); !strings.Contains(warning, name) || strings.Contains(warning, "kubelet") {
					t.Errorf("the warning is %q", warning)
				}
			}
			_, err := fetch(t)
			wantError(t, err, "skipSignatures: ["+name+"]")
		})
	}
}

func TestUpstreamsRootsDoNotAcceptTheMirror(t *testing.T) {
	m := miniature.New(t)
	miniature.Serve(t, m, m)
	_, err := fetch(t)
	must(t, err)
	t.Setenv(upstream.EnvTrust, "")
	_, err = fetch(t)
	wantError(t, err, "was not verified")
}

func TestSkippingSignaturesKeepsSums(t *testing.T) {
	m := miniature.New(t)
	miniature.Serve(t, m, m.Broken(".sig", mirror.Faults["lacks the file"]))
	_, err := fetch(t)
	wantError(t, err, "kubeadm.sig", "kubelet.sig", "the registry has no signature",
		"skipSignatures: [busybox, coredns, etcd, kube-apiserver, kube-controller-manager, kube-proxy, kube-scheduler, kubeadm, kubectl, kubelet, pause]")
	_, err = fetch(t, "kubeadm", "kubelet", "kubectl")
	wantError(t, err, "the registry has no signature")
	_, err = fetch(t, "ALL")
	must(t, err)
	miniature.Serve(t, m, m.Broken("/kubelet", mirror.Faults["changes a byte"]))
	_, err = fetch(t, "all")
	wantError(t, err, "could not fetch kubelet")
}

func TestASumOutsideTheSignedTextIsRefused(t *testing.T) {
	m := miniature.New(t)
	must(t, m.Runc(upstream.Runc, nil, nil))
	miniature.Serve(t, m, m.Broken("runc.sha256sum", func(w http.ResponseWriter, body []byte) {
		_, _ = io.WriteString(w, fmt.Sprintf("%s\n%x  runc.%s\n", body, sha256.Sum256([]byte("the program runc")), runtime.GOARCH))
	}))
	_, err := fetch(t)
	wantError(t, err, "could not fetch runc")
}

func TestChoices(t *testing.T) {
	m := miniature.New(t)
	must(t, m.Kubernetes("v1.39.1", nil, nil))
	must(t, m.Put("dl.k8s.io/release", mirror.Files{"stable-1.20.txt": []byte("v1.38.3"), "stable-1.21.txt": []byte("<html>")}))
	miniature.Serve(t, m, m)
	for text, want := range map[string]string{
		"1.38": miniature.Version, "V1.38": miniature.Version, "1.38.x": miniature.Version, "stable-1.38": miniature.Version,
		" Stable": "v1.39.1", "1.36.2": "v1.36.2", "1.50": "stable-1.50.txt", "1.20": "names no release", "1.21": "names no release",
		"": "not the version", "latest": "not the version", "v1.38.0-rc.0": "not the version",
	} {
		got := ""
		choice, err := upstream.ParseChoice(text)
		if err == nil {
			got, err = fetcher(t).Resolve(t.Context(), choice)
		}
		if got != want {
			wantError(t, err, want)
		}
	}
}

func TestNamedPackagesAreOnlyForThoseWhoAsk(t *testing.T) {
	m := miniature.New(t)
	miniature.Serve(t, m, m)
	plain, err := fetch(t) // its packages are cached, and must not pass for the others
	must(t, err)
	var log strings.Builder
	f, err := upstream.New(upstream.Options{Log: &log})
	must(t, err)
	request := everything(runtime.GOARCH)
	request.Packages = []string{"nfs-utils", "open-iscsi"}
	b, err := f.Fetch(t.Context(), request)
	must(t, err)
	file := filepath.Join(t.TempDir(), "bundle.tar")
	_, err = b.Save(t.Context(), file)
	must(t, err)
	b, err = bundle.Open(file)
	must(t, err)
	defer b.Close()
	var names []string
	for _, item := range b.NamedPackages("debian 12", request.Packages) {
		names = append(names, item.Package.Name)
	}
	if slices.Sort(names); strings.Join(names, " ") != "kmod libisns0 open-iscsi" || !strings.Contains(log.String(), "left out the package nfs-utils for debian 12") {
		t.Errorf("the bundle has %q, and the log says %s", names, &log)
	}
	if got, want := len(b.Packages("debian 12", inventory.RoleWorker)), len(plain.Packages("debian 12", inventory.RoleWorker)); got != want {
		t.Errorf("another worker gets %d packages, want %d", got, want)
	}
}
