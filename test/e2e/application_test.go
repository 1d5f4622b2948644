//go:build e2e

package e2e

import (
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/test/lab"
)

// The manual's example uses the lab's addresses.
const shopURL, shopAddress = "https://shop.example.com/", "198.51.100.200"

// application is a copy of cmd/docs/application, with a certificate.
type application struct {
	dir        string
	example    document
	registries []map[string]any
}

// prepareApplication serves the images until the test ends.
func prepareApplication(t *testing.T) application {
	t.Helper()
	a, downloads := application{dir: t.TempDir()}, filepath.Join(theLab.Cache, lab.ApplicationDir)
	script := exec.CommandContext(t.Context(), "sh", "-c", `cp "$0"/* . && sh certificate.sh >shop-certificate.yaml && cat inventory.yaml`, filepath.Join(theLab.Root, "cmd/docs/application"))
	script.Dir = a.dir
	text, err := script.Output()
	if err = errors.Join(err, yaml.Unmarshal(text, &a.example)); err != nil {
		t.Fatal(err)
	}
	for _, item := range a.example.spec()["addons"].([]any) {
		addon := item.(map[string]any)
		file := filepath.Join(a.dir, addon["manifest"].(string))
		if source := addon["manifest"].(string); strings.HasPrefix(source, "https://") {
			file = filepath.Join(downloads, path.Base(source))
		}
		if content, err := os.ReadFile(file); err != nil || addon["sha256"] != nil && addon["sha256"] != fmt.Sprintf("%x", sha256.Sum256(content)) {
			t.Fatalf("%s does not have the example's sum: %v", file, err)
		}
		addon["manifest"] = file
		delete(addon, "sha256")
	}
	address, ca := serveImages(t, theLab.Gateway, filepath.Join(downloads, "mirror"))
	for _, name := range []string{"quay.io", "docker.io"} {
		a.registries = append(a.registries, map[string]any{"name": name, "mirror": address, "caFile": ca})
	}
	return a
}

// inventory has the hosts and the balancer of shape, the example's addons, and what the lab's containers need.
// A nil shape keeps the lab's hosts.
func (a application) inventory(t *testing.T, version string, shape document) string {
	t.Helper()
	return writeInventoryOf(t, version, nil, func(d document) {
		for _, field := range []string{"hosts", "endpoint", "loadBalancer", "certificates", "packages"} {
			if shape != nil {
				d.spec()[field] = shape.spec()[field]
			}
		}
		maps.DeleteFunc(d.spec(), func(_ string, value any) bool { return value == nil })
		d.spec()["addons"], d.spec()["registries"] = a.example.spec()["addons"], a.registries
	})
}

// visited runs work while a client outside the cluster fetches the shop.
func (a application) visited(t *testing.T, work func()) drill.Fetches {
	t.Helper()
	address, _ := url.Parse(shopURL)
	shop := drill.URL{URL: address, Address: shopAddress, Roots: x509.NewCertPool()}
	if ca, err := os.ReadFile(filepath.Join(a.dir, "shop.crt")); !shop.Roots.AppendCertsFromPEM(ca) {
		t.Fatal("no certificate", err)
	}
	client, err := shop.Watch(t.Context(), &net.Dialer{})
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	work()
	f := client.End()
	t.Logf("in %s, %d of %d requests failed, and the longest gap was %s %s", time.Since(began).Round(time.Second), f.Failed, f.Requests, f.Gap.Duration().Round(100*time.Millisecond), f.LastFailure)
	return f
}

// unnoticed runs the program, which may fail no request of the shop.
func (a application) unnoticed(args ...string) func(*testing.T) {
	return func(t *testing.T) {
		if f := a.visited(t, func() { ha(t, args...).want(t, 0) }); f.Failed > 0 {
			t.Errorf("%d requests failed, want none", f.Failed)
		}
	}
}

// shopPages returns what each replica has on its volume.
func shopPages(t *testing.T) string {
	t.Helper()
	return kubectlShell(t, `for n in 0 1 2; do $k -n shop exec shop-$n -- cat /data/index.html || exit; done`)
}

// firstApplication follows cmd/docs/application.md.
func firstApplication(t *testing.T) {
	a := prepareApplication(t)
	recreate(t, baseHosts...)
	r := ha(t, "apply", a.inventory(t, lab.OlderVersion, a.example))
	r.want(t, 0)
	path, pages := a.inventory(t, lab.DefaultVersion, a.example), shopPages(t)
	t.Logf("bare hosts to the application in %s:\n%s", r.took.Round(time.Second), pages)
	t.Run("upgrade", a.unnoticed("upgrade", path))
	t.Run("reboot", a.unnoticed("reboot", path))
	wantNothingToApply(t, path, "after the reboot")
	t.Run("drill", func(t *testing.T) {
		r := ha(t, "drill", "--confirm", clusterName, "--rate", strconv.Itoa(crowdedRate), "--scenario", "master", "--url", shopURL, "--url-address", shopAddress, "--url-ca", filepath.Join(a.dir, "shop.crt"), path)
		wantPrinted(t, r, 0, shopURL+": the longest gap was")
		t.Log(r.tail())
	})
	for _, host := range masters {
		t.Run(host+" loses power", func(t *testing.T) { a.losesPower(t, path, host) })
	}
	wantText(t, "the volumes", shopPages(t), pages)
	t.Run("a deleted claim leaves its data", func(t *testing.T) {
		kubectl(t, "-n", "shop", "delete", "statefulset,persistentvolumeclaim", "--all")
		kubectl(t, "wait", "persistentvolume", "--all", "--for", "jsonpath={.status.phase}=Released")
		left := slices.Sorted(maps.Values(onEach(t, masters, "cat /opt/local-path-provisioner/*/index.html")))
		wantText(t, "the hosts' directories", strings.Join(left, "\n"), pages)
	})
}

func (a application) losesPower(t *testing.T, path, host string) {
	other := masters[(slices.Index(masters, host)+1)%len(masters)]
	await := func(condition string) {
		t.Helper()
		for began := time.Now(); ; time.Sleep(2 * time.Second) {
			_, err := theLab.Exec(t.Context(), other, "sh", "-c", "kubectl --kubeconfig /etc/kubernetes/admin.conf wait --timeout 20s "+condition)
			if err == nil {
				return
			} else if time.Since(began) > 3*time.Minute {
				t.Fatal(condition, err)
			}
		}
	}
	const allReady = "pods -A -l 'app in (shop,traefik,metallb)' --for condition=Ready"
	await(allReady)
	t.Log("the address is on", kubectl(t, "get", "servicel2statuses", "-A", "-o", "jsonpath={..status.node}"))
	f := a.visited(t, func() {
		power(t, host, false)
		await("pods -n shop --field-selector spec.nodeName=" + host + " --for condition=Ready=False")
		time.Sleep(3 * time.Second) // Traefik takes changes every two seconds
	})
	if f.Gap.Duration() > 15*time.Second {
		t.Errorf("the address was silent for %s, want 15 s at most", f.Gap)
	}
	if f := a.visited(t, func() { time.Sleep(4 * time.Second) }); f.Failed > 0 {
		t.Errorf("%d requests fail after Kubernetes has noticed", f.Failed)
	}
	power(t, host, true)
	await(allReady)
	awaitVerdict(t, path, 3*time.Minute, "PASS", passes)
}

// oneMachine keeps the application on the inventory of init --shape one through each kind of outage.
func oneMachine(t *testing.T) {
	a := prepareApplication(t)
	var shape document
	if err := yaml.Unmarshal([]byte(strings.ReplaceAll(ha(t, "init", "--shape", "one").stdout, "192.0.2.11", addressOf(t, "cp-1"))), &shape); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(fmt.Sprint(shape), addressOf(t, "cp-1")) {
		t.Fatalf("the shape's host is not the lab's: %v", shape)
	}
	shape.spec()["packages"] = []string{lab.NamedPackage}
	recreate(t, baseHosts...)
	ha(t, "apply", a.inventory(t, lab.OlderVersion, shape)).want(t, 0)
	path, pages := a.inventory(t, lab.DefaultVersion, shape), shopPages(t)
	onHost(t, "cp-1", lab.NamedPackage, "--version")

	ha(t, "upgrade", path).want(t, 3, "--accept-outage")
	wantPrinted(t, ha(t, "upgrade", "--plan", "--accept-outage", path), 2, "IS DOWN until cp-1 is back")
	t.Run("upgrade", a.unnoticed("upgrade", "--accept-outage", path))
	t.Run("certs renew", a.unnoticed("certs", "renew", "--all", "--accept-outage", path))
	t.Run("certs rotate-ca", a.unnoticed("certs", "rotate-ca", "--accept-outage", path))
	t.Run("reboot", func(t *testing.T) {
		a.visited(t, func() {
			ha(t, "reboot", "--accept-outage", path).want(t, 0)
			kubectl(t, "wait", "--timeout", "2m", "pods", "-A", "-l", "app in (shop,traefik,metallb)", "--for", "condition=Ready")
			a.visited(t, func() {})
		})
	})
	ha(t, "certs", "rotate-ca", "--finish", "--accept-outage", path).want(t, 3, "shop/shop-0", "kubectl rollout restart")
	for _, verb := range [][]string{{"restart"}, {"status", "--timeout", "3m"}} {
		for _, workload := range [][]string{
			{"shop", "statefulset/shop"}, {"traefik", "deployment/traefik"}, {"local-path-storage", "deployment/local-path-provisioner"},
			{"metallb-system", "deployment/controller"}, {"metallb-system", "daemonset/speaker"},
		} {
			kubectl(t, slices.Concat([]string{"rollout"}, verb, []string{"-n"}, workload)...)
		}
	}
	t.Run("certs rotate-ca --finish", a.unnoticed("certs", "rotate-ca", "--finish", "--accept-outage", path))
	wantText(t, "the volumes", shopPages(t), pages)
	if backups, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "backups/*/*/snapshot.db")); len(backups) != 5 {
		t.Errorf("five outages have left the backups %q", backups)
	}
	if r := ha(t, "apply", "-o", "json", path); r.changed(t) != 0 {
		t.Errorf("apply still has work\n%s", r.tail())
	}
}

// mastersWithWorkers runs the application on the lab's own shape. Then its nodes get a package from a bundle.
func mastersWithWorkers(t *testing.T) {
	a := prepareApplication(t)
	recreate(t, baseHosts...)
	ha(t, "apply", a.inventory(t, lab.DefaultVersion, nil)).want(t, 0)
	if f := a.visited(t, func() { time.Sleep(3 * time.Second) }); f.Failed > 0 {
		t.Errorf("%d requests failed", f.Failed)
	}
	withPackage := func(d document) { d.spec()["packages"] = []string{lab.NamedPackage} }
	codename, file := shell(t, "w-1", ". /etc/os-release; echo $VERSION_CODENAME"), filepath.Join(t.TempDir(), "site.tar")
	ha(t, "bundle", "create", "--distribution", codename, "--inventory", writeInventory(t, nil, withPackage), "-o", file).want(t, 0)
	path := writeInventoryWith(t, lab.InventoryOptions{Bundle: file}, func(d document) {
		withPackage(d)
		d.spec()["addons"], d.spec()["registries"] = a.example.spec()["addons"], a.registries
	})
	ha(t, "apply", path).want(t, 0)
	for host, has := range onEach(t, baseHosts, "command -v "+lab.NamedPackage+" || :") {
		if (has == "") != strings.HasPrefix(host, "lb-") {
			t.Errorf("%s has %q", host, has)
		}
	}
	wantNothingToApply(t, path, "with the package")
}
