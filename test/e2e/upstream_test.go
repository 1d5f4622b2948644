//go:build e2e

package e2e

import (
	"encoding/json"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/lab"
)

func fromBundle(file string) func(document) {
	return func(d document) { d.spec()["software"] = map[string]string{"bundle": file} }
}

func withoutSoftware(d document) { delete(d.spec(), "software") }

// asNewOperator gives the program an empty cache, and one server in place of all upstream's.
func asNewOperator(t *testing.T, server string) {
	t.Setenv(upstream.EnvCache, t.TempDir())
	t.Setenv(upstream.EnvMirrorFiles, server+"/files")
	t.Setenv(upstream.EnvMirrorImages, server)
	t.Setenv(upstream.EnvTrust, theMirror.Trust())
}

// brokenMirror wants no host changed, and an error with the URL and the setting.
func brokenMirror(t *testing.T) {
	faults := []string{"changes a byte", "answers 429"} // others are retried for a minute
	if *long {
		faults = slices.Sorted(maps.Keys(mirror.Faults))
	}
	for _, name := range faults {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(theMirror.Broken("/kubeadm", mirror.Faults[name]))
			defer server.Close()
			asNewOperator(t, server.URL)
			r := refused(t, writeInventory(t, nil, withoutSoftware), 1, server.URL+"/files/dl.k8s.io/release/", "spec.software.mirror.files")
			t.Log(r.stderr)
		})
	}
}

// createdBundle wants `bundle create` to give what the cluster got from upstream.
func createdBundle(t *testing.T) {
	asNewOperator(t, "http://"+lab.MirrorAddress)
	file := filepath.Join(t.TempDir(), "site.tar")
	r := ha(t, "bundle", "create", "--kubernetes", lab.DefaultVersion, "--distribution", theLab.Distribution, "-o", file)
	r.want(t, 0, "downloaded ")
	t.Logf("%s%sin %s", r.stderr, r.stdout, r.took.Round(100*time.Millisecond))
	r = ha(t, "apply", "-o", "json", writeInventory(t, nil, fromBundle(file)))
	if r.want(t, 0); r.changed(t) != 0 || strings.Contains(r.stdout, "kept binaries") {
		t.Errorf("the bundle differs from what the hosts have:\n%s", r.tail())
	}
}

// everySource installs on bare hosts from an empty cache, a full one, and a bundle. The last two get no server.
func everySource(t *testing.T) {
	install := func(source string, edit func(document)) {
		recreate(t, baseHosts...)
		r := ha(t, "apply", writeInventory(t, nil, edit))
		r.want(t, 0)
		t.Logf("%sfrom %s to a verified cluster: %s", r.stderr, source, r.took.Round(time.Second))
	}
	server := httptest.NewServer(theMirror)
	defer server.Close()
	asNewOperator(t, server.URL)
	install("an empty cache", withoutSoftware)
	file := filepath.Join(t.TempDir(), "site.tar")
	ha(t, "bundle", "create", "--kubernetes", lab.DefaultVersion, "--distribution", theLab.Distribution, "-o", file).want(t, 0)

	server.Close()
	install("a full cache", withoutSoftware)
	t.Setenv(upstream.EnvCache, t.TempDir())
	install("a bundle", fromBundle(file))
}

// ownRepositories gives one balancer and the worker an apt source. The other hosts have none.
func ownRepositories(t *testing.T) {
	recreate(t, baseHosts...)
	withSource := []string{"lb-1", "w-1"}
	server := serveToHosts(t, theMirror)
	d, err := distribution.Parse(theLab.Distribution)
	if err != nil {
		t.Fatal(err)
	}
	trust, err := os.ReadFile(theMirror.Trust())
	if err != nil {
		t.Fatal(err)
	}
	_, archive, _ := strings.Cut(d.Repositories("amd64")[0].URL, "://")
	for _, host := range withSource {
		onHost(t, host, "sh", "-c", `printf %s "$0" | sed -n '/BEGIN PGP/,/END PGP/p' >/etc/apt/trusted.gpg.d/lab.asc; echo "$1" >/etc/apt/sources.list`,
			string(trust), "deb "+server+"/files/"+archive+" "+d.Codename+" main")
	}
	path := writeInventory(t, nil, nil)
	ha(t, "apply", path).want(t, 0)
	for host, lists := range onEach(t, baseHosts, "ls /var/lib/apt/lists") {
		if strings.Contains(lists, "_Packages") != slices.Contains(withSource, host) {
			t.Errorf("%s has the package lists %q", host, lists)
		}
	}
	onEach(t, baseHosts, "apt-get check")
	wantWhole(t, path, masters, "w-1")
}

// everyMinor installs the oldest tested release from an inventory without software. It upgrades
// to each newer minor of the mirror under load, and restores a backup from two minors before.
func everyMinor(t *testing.T) {
	recreate(t, baseHosts...)
	asNewOperator(t, "http://"+lab.MirrorAddress)
	path := writeInventoryOf(t, inventory.TestedVersions[0], nil, withoutSoftware)
	r := ha(t, "apply", path)
	r.want(t, 0, "downloaded ")
	t.Logf("%sfrom nothing to a verified cluster: %s", r.stderr, r.took.Round(time.Second))
	var oldest string
	var offered struct{ Upstream []upstream.Release }
	if err := json.Unmarshal([]byte(ha(t, "versions", "-o", "json", path).stdout), &offered); err != nil || len(offered.Upstream) < len(inventory.TestedVersions) {
		t.Fatalf("versions lists %v: %v", offered, err)
	}
	slices.Reverse(offered.Upstream)
	for i, next := range offered.Upstream[1:] {
		if i == len(offered.Upstream)-3 { // two upgrades are left
			r = ha(t, "backup", "create", "-o", "json", "--directory", t.TempDir(), path)
			r.want(t, 0)
			oldest = backedUp(t, r).Path
		}
		upgradeTo(t, path, next)
		path = writeInventoryOf(t, next.Newest, nil, withoutSoftware)
		awaitFaultless(t, path, time.Minute)
	}
	ha(t, "restore", "--confirm", clusterName, "--from", oldest, path).want(t, 0)
	awaitMirrorPod(t, "etcd-cp-2")
	if kubectl(t, "--namespace", "kube-system", "logs", "--tail=1", "etcd-cp-2") == "" {
		t.Error("kubectl logs prints nothing after the restore")
	}
}

func upgradeTo(t *testing.T, path string, next upstream.Release) {
	what := "upgrade to " + next.Newest
	// The download runs on the hosts' cores here, so it comes before the clients start.
	ha(t, "upgrade", "--plan", "--to", next.Minor, path).want(t, 2, "Kubernetes "+next.Minor+" is "+next.Newest, "downloaded ")
	names := startLookups(t)
	judgeLookups := names.watch(t, what)
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	r := ha(t, "upgrade", "--yes", "--to", next.Minor, path)
	judgeLookups()
	names.stop(t)
	ps.unnoticed(t, what)
	r.want(t, 0)
	t.Logf("%s took %s\n%s", what, r.took.Round(time.Second), r.stdout)
	wantRelease(t, next.Newest, masters, "w-1")
}
