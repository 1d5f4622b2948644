//go:build e2e

package e2e

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/test/lab"
)

// The lab hosts to restore onto, and their names in the inventory. cp-4 reuses an old name at
// a new address; cp-3 reuses an old address under a new name.
var (
	otherMasters = []string{"cp-4", "cp-5", "cp-3"}
	otherNames   = map[string]string{"cp-4": "cp-1", "cp-3": "cp-9"}
)

// otherVIP is an endpoint that the cluster in the backup does not know.
const otherVIP = "198.51.100.99"

// restoredElsewhere loses all hosts and restores the backup to bare hosts with other
// addresses, names and endpoint. The backup has a webhook that rejects every write until its pod runs.
func restoredElsewhere(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	if err := theLab.Up(ctx, os.Stderr, moreHosts...); err != nil {
		t.Fatal(err)
	}
	recreate(t, baseHosts...)
	before := writeInventory(t, nil, nil)
	ha(t, "apply", "--yes", before).want(t, 0)
	store, identity := t.TempDir(), filepath.Join(t.TempDir(), "identity")
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(identity, []byte(id.String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	kubectl(t, "create", "configmap", "counter", "--from-literal=n=41")
	kubectl(t, "create", "secret", "generic", "sealed", "--from-literal=word=openly")
	kubectl(t, "create", "deployment", "kept", "--image=registry.k8s.io/pause:3.10.2", "--replicas=2")
	kubectl(t, "rollout", "status", "deployment/kept", "--timeout=120s")
	guardEverything(t)
	old := kubeconfigOf(t, before)
	ca := shell(t, "cp-1", "sha256sum </etc/kubernetes/pki/ca.crt")
	r := ha(t, "backup", "create", "-o", "json", "--directory", store, "--recipient", id.Recipient().String(), before)
	r.want(t, 0)
	made := backedUp(t, r)
	kubectl(t, "create", "configmap", "after-backup")

	after := writeInventory(t, []string{"lb-1", "lb-2", "cp-4", "cp-5", "cp-3", "w-2"}, func(d document) {
		d["spec"].(map[string]any)["endpoint"] = map[string]any{"host": otherVIP}
		for _, h := range d.spec()["hosts"].([]any) {
			if host := h.(map[string]any); otherNames[host["name"].(string)] != "" {
				host["name"] = otherNames[host["name"].(string)]
			}
		}
	})
	restore := []string{"restore", "--confirm", clusterName, "--backup-directory", store, "--from", filepath.Base(made.Path), "--identity", identity, "-o", "json", after}
	recreate(t, append([]string{"lb-1", "lb-2", "cp-3"}, moreHosts...)...)
	sendWebhook(t, "w-2")
	ha(t, restore...).want(t, 3, "masters of the cluster in the backup still serve", "Nodes of the cluster in the backup still run") // cp-1, cp-2 and w-1 are still on
	for _, host := range []string{"cp-1", "cp-2", "w-1"} {
		if err := theLab.PowerOff(t.Context(), host); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { recreate(t, slices.Concat(baseHosts, moreHosts)...) }) // leave bare hosts for the next part
	t.Setenv(backup.EnvKeychain, t.TempDir())                                 // another operator's machine, which lacks the cluster's identity
	ha(t, "restore", "--confirm", clusterName, "--backup-directory", store, "--from", filepath.Base(made.Path), after).want(t, 3, "keys.tar.age", "--identity")
	shown := ha(t, "restore", "--plan", "--backup-directory", store, "--from", filepath.Base(made.Path), "--identity", identity, after)
	shown.want(t, 2)
	for _, text := range []string{"which are bare: cp-1 starts etcd", "nodes    cp-1, cp-2, cp-3, w-1 from the backup will be deleted", "have to stay off"} {
		if !strings.Contains(shown.stdout+shown.stderr, text) {
			t.Errorf("the plan lacks %q:\n%s", text, shown.stdout)
		}
	}
	t.Logf("the plan:\n%s", shown.tail())

	killed := haWatched(t, func(line string) bool {
		return strings.Contains(line, `"started"`) && strings.Contains(line, `"exchange"`)
	}, restore...)
	if killed.code != -1 {
		t.Fatalf("the run was not killed: exit %d\n%s", killed.code, killed.tail())
	}
	ha(t, "apply", "--yes", after).want(t, 3, "a restore of the cluster was interrupted", "with the same --identity")
	const least = 16 // hosts prepared, the first member, lost Nodes, three joins, what follows
	killedAtEveryEnd(t, least, restore...)
	wantGuarded(t, "cp-4")
	wantElsewhere(t, after, old, ca)
	if again := ha(t, "apply", "-o", "json", after); again.code != 0 || again.changed(t) != 0 {
		t.Errorf("apply afterwards: exit %d, %d changed\n%s", again.code, again.changed(t), again.tail())
	}
	if again := ha(t, restore...); again.code != 0 || again.changed(t) != 0 {
		t.Errorf("a second restore: exit %d, %d changed\n%s", again.code, again.changed(t), again.tail())
	}
	t.Run("fault 12: masters of before come back", func(t *testing.T) { comeBackElsewhere(t, after) })
}

// comeBackElsewhere powers two old masters on. They have quorum and the same CA, but must get
// no clients and must not affect the new cluster.
func comeBackElsewhere(t *testing.T, path string) {
	nodes := []string{"kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf", "get", "nodes", "-o", "name"}
	members, named := etcdctl(t, "cp-4", "member", "list"), onHost(t, "cp-4", nodes...)
	before := []string{"cp-1", "cp-2"}
	together(t, before, theLab.PowerOn)
	for _, host := range before {
		serves := []string{"kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf", "--server", "https://" + addressOf(t, host) + ":6443", "get", "--raw", "/readyz"}
		err := lab.Await(t.Context(), "the API server of before on "+host, 3*time.Minute, func(ctx context.Context) error {
			_, err := theLab.Exec(ctx, host, serves...)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if now := etcdctl(t, "cp-4", "member", "list"); !sameLines(now, members) {
		t.Errorf("members before:\n%s\nafter:\n%s", members, now)
	}
	if now := onHost(t, "cp-4", nodes...); now != named {
		t.Errorf("nodes before:\n%s\nafter:\n%s", named, now)
	}
	wantSameData(t, otherMasters)
	wantBackendsAt(t, net.JoinHostPort(otherVIP, "6443"), otherMasters)
	awaitFaultless(t, path, time.Minute)
}

// wantElsewhere checks the restored cluster through the new endpoint.
func wantElsewhere(t *testing.T, path, old, ca string) {
	t.Helper()
	kube := func(args ...string) string {
		return onHost(t, "cp-4", append([]string{"kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf"}, args...)...)
	}
	awaitFaultless(t, path, 2*time.Minute)
	for host, sum := range onEach(t, otherMasters, "sha256sum </etc/kubernetes/pki/ca.crt") {
		if sum != ca {
			t.Errorf("%s does not have the old cluster's CA", host)
		}
	}
	if n := kube("get", "configmap", "counter", "-o", "jsonpath={.data.n}"); n != "41" {
		t.Errorf("the counter is %q", n)
	}
	if word := kube("get", "secret", "sealed", "-o", "jsonpath={.data.word}"); word != "b3Blbmx5" {
		t.Errorf("the secret is %q", word)
	}
	if names := kube("get", "configmaps", "-o", "name"); strings.Contains(names, "after-backup") {
		t.Errorf("an object created after the backup exists:\n%s", names)
	}
	nodes := strings.Fields(kube("get", "nodes", "-o", `jsonpath={range .items[*]}{.metadata.name}={.status.addresses[?(@.type=="InternalIP")].address}={.metadata.annotations.flannel\.alpha\.coreos\.com/public-ip} {end}`))
	slices.Sort(nodes)
	want := []string{"cp-1=198.51.100.24=198.51.100.24", "cp-5=198.51.100.25=198.51.100.25", "cp-9=198.51.100.23=198.51.100.23", "w-2=198.51.100.32=198.51.100.32"}
	if !slices.Equal(nodes, want) {
		t.Errorf("nodes %q, want %q", nodes, want)
	}
	kube("rollout", "status", "deployment/kept", "--timeout=120s")
	if on := kube("get", "pods", "-A", "-l", "app in (kept, guard)", "-o", "jsonpath={..spec.nodeName}"); on != "w-2 w-2 w-2" {
		t.Errorf("the tenants' pods run on %q, want all three on the worker", on)
	}
	wantOwnNetworks(t, kube)
	for _, pod := range strings.Fields(kube("get", "pods", "-A", "-o", "jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name}={.spec.nodeName}={.metadata.creationTimestamp}={.metadata.deletionTimestamp} {end}")) {
		if on := strings.Split(pod, "=")[1]; !slices.Contains([]string{"cp-1", "cp-5", "cp-9", "w-2"}, on) {
			t.Errorf("a pod is bound to an old Node: %s", pod)
		}
	}
	for _, of := range []string{"-n kube-system get configmap kubeadm-config", "-n kube-system get configmap kube-proxy", "-n kube-public get configmap cluster-info"} {
		if text := kube(append(strings.Fields(of), "-o", "yaml")...); !strings.Contains(text, otherVIP) || strings.Contains(text, theLab.VIP+":") {
			t.Errorf("%s must name only the new endpoint:\n%s", of, text)
		}
	}
	if got := kube("get", "endpointslices", "kubernetes", "-o", "jsonpath={.endpoints[*].addresses[*]}"); strings.Contains(got, "198.51.100.21") || len(strings.Fields(got)) != 3 {
		t.Errorf("the Service kubernetes leads to %s", got)
	}
	// The old administrator credentials must work at the new endpoint.
	data, err := os.ReadFile(old)
	if err != nil {
		t.Fatal(err)
	}
	moved := strings.ReplaceAll(string(data), theLab.VIP+":", otherVIP+":")
	shell(t, "cp-4", "umask 077; cat >/root/old.conf <<'END'\n"+moved+"\nEND\nkubectl --kubeconfig /root/old.conf get nodes -o name; rm /root/old.conf")
	if now := kubeconfigOf(t, path); now == "" {
		t.Error("no kubeconfig")
	}
	for host, kept := range onEach(t, otherMasters, `ls -d /var/lib/etcd/restore-* /var/lib/ha-install/restore 2>/dev/null; exit 0`) {
		if kept != "" {
			t.Errorf("%s: leftover files:\n%s", host, kept)
		}
	}
}

// wantOwnNetworks checks that each pod's address is in its Node's current pod CIDR. A bridge
// created for the old Node would assign other addresses.
func wantOwnNetworks(t *testing.T, kube func(...string) string) {
	t.Helper()
	networks := map[string]netip.Prefix{}
	for _, line := range strings.Fields(kube("get", "nodes", "-o", "jsonpath={range .items[*]}{.metadata.name}={.spec.podCIDR} {end}")) {
		name, network, _ := strings.Cut(line, "=")
		networks[name] = netip.MustParsePrefix(network)
	}
	looked := 0
	for _, line := range strings.Fields(kube("get", "pods", "-A", "-o", "jsonpath={range .items[*]}{.metadata.name}={.spec.nodeName}={.status.podIP}={.spec.hostNetwork} {end}")) {
		pod := strings.Split(line, "=")
		at, err := netip.ParseAddr(pod[2])
		if pod[3] == "true" || err != nil {
			continue
		}
		looked++
		if !networks[pod[1]].Contains(at) {
			t.Errorf("pod %s on %s has %s, the Node's network is %s", pod[0], pod[1], at, networks[pod[1]])
		}
	}
	if looked == 0 {
		t.Error("no pod has an address of its own")
	}
}
