//go:build e2e

package e2e

import (
	"compress/gzip"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/software/download"
	"github.com/ha-install/ha-install/provision/software/registry"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/lab"
)

// sleeper names its image by the digest of an index, as Cilium's chart does.
const sleeper = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: sleeper}, spec: {selector: {matchLabels: {app: sleeper}},
 template: {metadata: {labels: {app: sleeper}}, spec: {terminationGracePeriodSeconds: 0,
  containers: [{name: c, image: "busybox:1@{{ .Values.digest }}", command: [sh, -c, "sleep 9999"]}]}}}}`

// bundleWithTenants returns a bundle with the tenants, and their addons. Their servers are gone by then.
func bundleWithTenants(t *testing.T) (file string, addons []map[string]any) {
	t.Helper()
	images, err := mirror.Open(tenantFile("mirror"))
	if err != nil {
		t.Fatal(err)
	}
	database, err := os.ReadFile(tenantFile(lab.TenantDatabase))
	if err != nil {
		t.Fatal(err)
	}
	_, postgres, _ := strings.Cut(string(database), "imageName:")
	mux := http.NewServeMux()
	mux.Handle("/v2/", images)
	mux.Handle("/cdn/", images)
	mux.Handle("/", http.FileServer(http.Dir(tenantFile("."))))
	mux.HandleFunc("/sleeper.tgz", func(w http.ResponseWriter, _ *http.Request) {
		zipped := gzip.NewWriter(w)
		defer func() { _ = zipped.Close() }()
		_, _ = zipped.Write(mirror.Tar("sleeper/", mirror.Files{"Chart.yaml": []byte("apiVersion: v2\nname: sleeper\nversion: 1.0.0"), "templates/a.yaml": []byte(sleeper)}))
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	address := server.Listener.Addr().String()
	digest, err := registry.New(download.New(download.Options{}), address).Digest(t.Context(), "busybox")
	if err != nil {
		t.Fatal(err)
	}
	addons = []map[string]any{
		{"name": "sleeper", "chart": server.URL + "/sleeper.tgz", "values": map[string]any{"digest": digest}},
		{"name": "storage", "manifest": server.URL + "/" + lab.TenantStorage, "namespace": "local-path-storage", "privileged": true, "images": []string{"busybox"}},
		{"name": "operator", "manifest": server.URL + "/" + lab.TenantOperator},
		{"name": "database", "manifest": tenantFile(lab.TenantDatabase), "namespace": ledgerNamespace, "images": strings.Fields(postgres)[:1]},
	}
	file = filepath.Join(t.TempDir(), "site.tar")
	args := []string{"bundle", "create", "--distribution", theLab.Distribution, "-o", file, "--inventory", writeInventory(t, nil, func(d document) {
		fromBundle(file)(d)
		d.spec()["addons"] = addons
	})}
	for _, source := range []string{"ghcr.io/cloudnative-pg", "docker.io/rancher", "docker.io/library"} {
		args = append(args, "--mirror-for", fmt.Sprintf("%s=%s/%s", source, address, filepath.Base(source)))
	}
	asNewOperator(t, "http://"+lab.MirrorAddress)
	r := ha(t, args...)
	r.want(t, 0)
	t.Logf("%s%sin %s", r.stderr, r.stdout, r.took.Round(time.Second))
	t.Setenv(upstream.EnvCache, t.TempDir())
	return file, addons
}

// addonsFromABundle runs the database on hosts that reach no registry. One of its workers joins later.
func addonsFromABundle(t *testing.T) {
	file, addons := bundleWithTenants(t)
	wantPrinted(t, ha(t, "bundle", "inspect", file), 0, "addons/sleeper-", "addons/images/docker.io_library_busybox_latest.tar")
	with := func(software string, hosts []string, addons []map[string]any) string {
		return writeInventory(t, hosts, func(d document) {
			fromBundle(software)(d)
			d.spec()["addons"] = addons
		})
	}
	wantPins := func(want int) {
		t.Helper()
		for _, host := range tenantWorkers {
			if listing := onHost(t, host, "ctr", "-n", "k8s.io", "images", "ls"); strings.Count(listing, "ha-install.io/addon=pinned") != want {
				t.Errorf("%s should have %d pinned images of addons:\n%s", host, want, listing)
			}
		}
	}
	hosts := append(slices.Clone(baseHosts), "w-2")
	if err := theLab.Up(t.Context(), os.Stderr, hosts...); err != nil {
		t.Fatal(err)
	}
	recreate(t, hosts...)
	ha(t, "apply", with(file, baseHosts, addons[:3])).want(t, 0)
	path := with(file, hosts, addons)
	ha(t, "apply", path).want(t, 0)
	wantBothInstances(t, "when apply ends")
	kubectl(t, "rollout", "status", "daemonset/sleeper", "--timeout=55s")
	wantPins(5)
	if n := ha(t, "apply", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("a second apply changed %d steps", n)
	}

	plain := theLab.Bundle(lab.DefaultVersion)
	drop := []string{"apply", "--delete-data", "database"}
	for _, a := range addons {
		drop = append(drop, "--drop-addon", a["name"].(string))
	}
	ha(t, append(drop, with(plain, hosts, nil))...).want(t, 0)
	wantPins(0)
}
