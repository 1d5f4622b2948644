//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/fake/issuer"
	"github.com/ha-install/ha-install/test/lab"
)

const ownEncryption = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc: {keys: [{name: theirs, secret: MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=}]}
`

const ownAuditPolicy = "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- {level: Metadata, resources: [{resources: [secrets]}]}\n"

// handEdits adds OIDC flags, a volume and a memory request to a running API server's manifest.
const handEdits = `cd /etc/kubernetes
old=$(grep -lsx kube-apiserver /proc/[0-9]*/comm | grep .)
sed -e "s|^    - kube-apiserver$|&\n    - --oidc-issuer-url=$0\n    - --oidc-client-id=kubernetes\n    - --oidc-ca-file=/login/ca.pem\n    - --oidc-username-prefix=oidc-|" \
	-e 's|^    volumeMounts:$|&\n    - {name: login, mountPath: /login, readOnly: true}|' \
	-e 's|^  volumes:$|&\n  - {name: login, hostPath: {path: /etc/login}}|' \
	-e 's|^        cpu: 250m$|&\n        memory: 300Mi|' manifests/kube-apiserver.yaml >edited
mv edited manifests/kube-apiserver.yaml
kill -9 "$(basename "$(dirname "$old")")"
systemctl restart kubelet
until kubectl --kubeconfig admin.conf --server "https://$(hostname):6443" get --raw /readyz; do sleep 1; done`

// leasesRenewed waits for the leaders. One that has lost its API server may have ended, and its lease hides that for a while.
const leasesRenewed = `renewed() { kubectl --kubeconfig /etc/kubernetes/admin.conf --server https://cp-1:6443 -n kube-system get lease "$1" -o 'jsonpath={.spec.renewTime}'; }
for lease in kube-controller-manager kube-scheduler; do
	until last=$(renewed $lease); do sleep 1; done
	until now=$(renewed $lease) && [ "$now" != "$last" ]; do sleep 1; done
done`

// adoptByTheGuide takes over the oldest tested release, with held packages and a balancer beside the
// masters. It has encryption at rest, an audit policy, and OIDC flags that were added to the manifests.
func adoptByTheGuide(t *testing.T) {
	idp := issuer.Start(t, theLab.Gateway)
	m := handmade{
		from: inventory.TestedVersions[0], to: inventory.TestedVersions[1], balancers: []string{"lb-1", "lb-2"}, port: 6443, kubelet: "[]",
		files: map[string]string{"/etc/kubernetes/enc/enc.yaml": ownEncryption, "/etc/kubernetes/audit.yaml": ownAuditPolicy, "/etc/login/ca.pem": idp.CA},
		cluster: `apiServer:
  extraEnvs: *frugal
  extraArgs:
  - {name: encryption-provider-config, value: /etc/kubernetes/enc/enc.yaml}
  - {name: audit-policy-file, value: /etc/kubernetes/audit.yaml}
  - {name: audit-log-path, value: /var/log/audit/kube.log}
  extraVolumes:
  - {name: enc, hostPath: /etc/kubernetes/enc, mountPath: /etc/kubernetes/enc, readOnly: true}
  - {name: audit, hostPath: /etc/kubernetes/audit.yaml, mountPath: /etc/kubernetes/audit.yaml, readOnly: true, pathType: File}
  - {name: audit-log, hostPath: /var/log/kube-audit, mountPath: /var/log/audit, pathType: DirectoryOrCreate}
controllerManager: {extraEnvs: *frugal}
etcd: {local: {extraEnvs: *frugal}}
`}
	m.build(t)
	together(t, masters, func(ctx context.Context, host string) error {
		_, err := theLab.Exec(ctx, host, "timeout", "120", "sh", "-c", handEdits, idp.URL)
		return err
	})
	together(t, masters[:1], func(ctx context.Context, host string) error {
		_, err := theLab.Exec(ctx, host, "timeout", "120", "sh", "-c", leasesRenewed)
		return err
	})
	kept := func() {
		login := "timeout 50 sh -c 'until kubectl --kubeconfig /dev/null --server https://$(hostname):6443 --certificate-authority /etc/kubernetes/pki/ca.crt --token " +
			idp.Token(t, "red") + " auth whoami 2>&1 | grep oidc-ada; do sleep 1; done'"
		onEach(t, masters, login+" && grep 'memory: 300Mi' /etc/kubernetes/manifests/kube-apiserver.yaml && test -s /var/log/kube-audit/kube.log")
		onEach(t, baseNodes[1:], `[ "$(apt-mark showhold | wc -l)" = 3 ] && test ! -e /usr/local/bin/kubelet`)
	}
	takeOver(t, m, func(d document, version string) { fromBundle(theLab.Bundle(version))(d) }, kept, func(path string) []string {
		network := shell(t, "cp-1", "cat /etc/cni/net.d/10-flannel.conflist") // the lab's flannel does not write it
		bareAgain(t, "cp-1")
		shell(t, "cp-1", "mkdir -p /etc/cni/net.d")
		put(t, "cp-1", "/etc/cni/net.d/10-flannel.conflist", []byte(network))
		return []string{"replace", "--confirm", "cp-1", "--backup-directory", t.TempDir(), path, "cp-1"}
	})
}

// adoptInKubeOnesWay takes over the next release, with the settings and paths that KubeOne gives
// kubeadm, and a balancer on the masters. The upgrade uses ha-install's programs.
func adoptInKubeOnesWay(t *testing.T) {
	m := handmade{
		from: lab.OlderVersion, to: lab.DefaultVersion, balancers: masters, port: 8443,
		kubelet: "[{name: volume-plugin-dir, value: /var/lib/kubelet/volumeplugins}]",
		files:   map[string]string{"/etc/kubernetes/encryption-providers/encryption-providers.yaml": ownEncryption, "/etc/kubernetes/audit/policy.yaml": ownAuditPolicy},
		cluster: `clusterName: shop.example.com
apiServer:
  extraEnvs: *frugal
  certSANs: [api.shop.example.com]
  extraArgs:
  - {name: endpoint-reconciler-type, value: lease}
  - {name: service-node-port-range, value: 30000-32767}
  - {name: profiling, value: "false"}
  - {name: encryption-provider-config, value: /etc/kubernetes/encryption-providers/encryption-providers.yaml}
  - {name: audit-policy-file, value: /etc/kubernetes/audit/policy.yaml}
  - {name: audit-log-path, value: /var/log/kubernetes/audit.log}
  extraVolumes:
  - {name: encryption-providers-conf, hostPath: /etc/kubernetes/encryption-providers, mountPath: /etc/kubernetes/encryption-providers, readOnly: true, pathType: DirectoryOrCreate}
  - {name: audit-conf, hostPath: /etc/kubernetes/audit, mountPath: /etc/kubernetes/audit, readOnly: true, pathType: DirectoryOrCreate}
  - {name: log, hostPath: /var/log/kubernetes, mountPath: /var/log/kubernetes, pathType: DirectoryOrCreate}
controllerManager:
  extraEnvs: *frugal
  extraArgs: [{name: flex-volume-plugin-dir, value: /var/lib/kubelet/volumeplugins}, {name: terminated-pod-gc-threshold, value: "1000"}]
etcd: {local: {extraEnvs: *frugal, extraArgs: [{name: auto-compaction-retention, value: "8"}]}}
`}
	m.build(t)
	balancers := onEach(t, masters, "cat /etc/haproxy/haproxy.cfg /etc/keepalived/keepalived.conf; systemctl show -p MainPID haproxy keepalived")
	kept := func() {
		onEach(t, masters, `cd /etc/kubernetes && grep cluster-name=shop.example.com manifests/kube-controller-manager.yaml && grep compaction-retention=8 manifests/etcd.yaml &&
			openssl x509 -in pki/apiserver.crt -noout -checkhost api.shop.example.com | grep 'does match'`)
		onEach(t, baseNodes, "grep volume-plugin-dir /var/lib/kubelet/kubeadm-flags.env")
		wantSame(t, "the balancers", balancers, onEach(t, masters, "cat /etc/haproxy/haproxy.cfg /etc/keepalived/keepalived.conf; systemctl show -p MainPID haproxy keepalived"))
	}
	takeOver(t, m, func(d document, _ string) {
		d.spec()["adopted"].(map[string]any)["packages"] = false
		d.spec()["software"] = map[string]any{"mirror": map[string]string{"files": "http://" + lab.MirrorAddress + "/files", "images": lab.MirrorAddress}, "trust": theMirror.Trust()}
	}, kept, func(path string) []string {
		ha(t, "remove", "--force", "--confirm", "cp-1", "--backup-directory", t.TempDir(), path, "cp-1").want(t, 0)
		return []string{"apply", path}
	})
}

// takeOver adopts a handmade cluster, and then upgrades it, renews its certificates, replaces its first master and
// restores it. kept checks the cluster's own settings. lose removes cp-1, and returns the command that brings it back.
func takeOver(t *testing.T, m handmade, software func(document, string), kept func(), lose func(path string) []string) {
	kept()
	shell(t, "cp-1", "kubectl --kubeconfig /etc/kubernetes/admin.conf --server https://cp-1:6443 create secret generic before --from-literal=password=theirs")
	wantKept := func(after string) {
		t.Log("checking the settings after", after)
		onEach(t, masters, `kubectl --kubeconfig /etc/kubernetes/admin.conf --server https://$(hostname):6443 get secret before -o name`)
		onEach(t, baseNodes[1:], `grep 'by hand' /etc/containerd/config.toml && test ! -e /etc/kubernetes/apiserver`)
		kept()
	}
	at := lookFirst(t, m, software)
	old, path := at(m.from), at(m.to)
	readOnly(t, old, path)
	adoptKilledEverywhere(t, old)

	names := startLookups(t)
	underClients := func(path string, args ...string) {
		judge, ps := names.watch(t, args[0]), startProbes(t, kubeconfigOf(t, path), asTheyAre)
		r := ha(t, args...)
		r.want(t, 0)
		judge()
		ps.unnoticed(t, args[0])
		t.Logf("%s took %s", args[0], r.took.Round(time.Second))
		wantKept(args[0])
	}
	store := t.TempDir()
	upgrade := []string{"upgrade", "--backup-directory", store, path}
	underClients(old, upgrade...)
	wantRelease(t, m.to, masters, "w-1")
	onEach(t, masters, "! iptables -S INPUT | grep 'dport 6443'")
	ha(t, "adopt", "--undo", path).want(t, 3, "has changed the cluster")
	underClients(path, "certs", "renew", "--all", path)

	rejoin := lose(path)
	judge, ps := names.watch(t, "replacing the first master", "cp-1"), startProbes(t, kubeconfigOf(t, path), asTheyAre)
	ha(t, rejoin...).want(t, 0)
	judge()
	ps.unnoticed(t, "replacing the first master")
	wantKept("replacing the first master")

	names.stop(t)
	judge = startLookups(t).watch(t, "restore") // cp-1 needs the clients again; writes need the API, which a restore stops
	made := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, path))
	kubectl(t, "delete", "secret", "before")
	ha(t, "restore", "--confirm", nameIn(t, path), "--from", made.Path, "--backup-directory", store, path).want(t, 0)
	judge()
	wantKept("restore")
	awaitFaultless(t, path, 2*time.Minute)
}

func nameIn(t *testing.T, path string) string {
	var c inventory.Cluster
	readYAML(t, path, &c)
	return c.Metadata.Name
}

func readYAML(t *testing.T, path string, into any) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err == nil {
		err = yaml.Unmarshal(data, into)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// lookFirst runs adopt --from. It returns a function that writes that inventory for a version, with what the lab needs.
func lookFirst(t *testing.T, m handmade, software func(document, string)) func(version string) string {
	before := onEach(t, baseNodes, theirChecksums)
	r := ha(t, "adopt", "--from", "vagrant@"+m.addresses("cp-2")[0], "--ssh-key", theLab.Key(), "--known-hosts", theLab.KnownHosts())
	r.want(t, 0)
	t.Logf("%s%sin %s", r.stdout, r.stderr, r.took.Round(100*time.Millisecond))
	if strings.Contains(r.stderr, "before you can adopt") {
		t.Fatal("it sees obstacles")
	}
	wantSame(t, "adopt --from", before, onEach(t, baseNodes, theirChecksums))
	return func(version string) string {
		var d, own document
		readYAML(t, writeInventory(t, nil, nil), &own)
		if err := yaml.Unmarshal([]byte(r.stdout), &d); err != nil {
			t.Fatal(err)
		}
		d.spec()["kubernetes"], d.spec()["preflight"], d.spec()["containerd"] = map[string]string{"version": version}, own.spec()["preflight"], own.spec()["containerd"]
		software(d, version)
		text, err := yaml.Marshal(d)
		path := filepath.Join(t.TempDir(), "inventory.yaml")
		if err != nil || os.WriteFile(path, text, 0o644) != nil {
			t.Fatal("cannot write the inventory", err)
		}
		return path
	}
}

// theirChecksums lists the files in /etc, /var/lib and /usr/local, except what a running cluster keeps
// writing, and the processes of the cluster. The last grep hides that the first fails if any process ends meanwhile.
const theirChecksums = `find /etc /var/lib /usr/local -xdev \( -path /var/lib/etcd -o -path /var/lib/containerd -o -path /var/lib/kubelet/pods -o -path '/var/lib/kubelet/*_state' -o -path /var/lib/cni \) -prune -o -type f -exec cksum {} + | sort -k 3
grep -sxE 'etcd|kube-apiserver|kubelet|containerd' /proc/[0-9]*/comm | grep .`

var aboutOurFiles = regexp.MustCompile(`the file \S+ is missing|is not what the inventory gives it`)

// readOnly runs the verbs that work before an adoption.
func readOnly(t *testing.T, path, newer string) {
	awaitFaultless(t, path, 2*time.Minute)
	if s, _ := statusOf(t, path); slices.ContainsFunc(s.Warnings, aboutOurFiles.MatchString) {
		t.Errorf("status wants ha-install's files on the owner's hosts: %q", s.Warnings)
	}
	before := onEach(t, baseNodes, theirChecksums)
	identity := filepath.Join(t.TempDir(), "passphrase")
	if err := os.WriteFile(identity, []byte("a long enough passphrase\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, verb := range []string{"status", "certs check", "versions", "etcd members", "backup create --directory " + t.TempDir() + " --passphrase-file " + identity} {
		ha(t, append(strings.Fields(verb), path)...).want(t, 0)
	}
	ha(t, "upgrade", "--plan", newer).want(t, 2)
	ha(t, "adopt", "--plan", path).want(t, 2)
	ha(t, "plan", path).want(t, 3, "not adopted yet")
	wantSame(t, "the read-only verbs", before, onEach(t, baseNodes, theirChecksums))
	ha(t, "drill", "--confirm", nameIn(t, path), "--scenario", "apiserver", path).want(t, 0)
	awaitFaultless(t, path, time.Minute)
}

// adoptKilledEverywhere kills adopt at each step, undoes it, and adopts for good.
func adoptKilledEverywhere(t *testing.T, path string) {
	theirs := "(" + theirChecksums + ") | grep -v /var/lib/ha-install/"
	before, adopt := onEach(t, baseNodes, theirs), []string{"adopt", "-o", "json", "--backup-directory", t.TempDir(), path}
	for _, step := range []string{"ready", "backup", "keep", "tools", "settings", "adopt", "claim"} {
		haWatched(t, func(line string) bool {
			var e event
			return json.Unmarshal([]byte(line), &e) == nil && e.Kind == "started" && e.Phase == step
		}, adopt...)
		time.Sleep(time.Second) // until the hosts have released the lock
	}
	ha(t, adopt...).want(t, 0)
	ha(t, "adopt", "--undo", path).want(t, 0)
	for host, left := range onEach(t, baseNodes, "find /var/lib/ha-install -type f | grep -v -e /journal/ -e /epoch -e /lock; exit 0") {
		if left != "" {
			t.Errorf("the undo left on %s: %s", host, left)
		}
	}
	r := ha(t, slices.Delete(slices.Clone(adopt), 1, 3)...)
	r.want(t, 0)
	t.Log(r.stdout, fmt.Sprint("adopt took ", r.took.Round(100*time.Millisecond)))
	if n := ha(t, adopt...).changed(t); n > 0 {
		t.Errorf("a second adopt changed %d steps", n)
	}
	wantSame(t, "adopt", before, onEach(t, baseNodes, theirs))
}
