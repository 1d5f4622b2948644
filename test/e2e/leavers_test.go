//go:build e2e

package e2e

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// markedCluster has secrets that a search can find: its keys, a registry's password, and a text in etcd.
type markedCluster struct {
	login string // the file with the registry's password
	marks []string
}

func (c markedCluster) inventory(t *testing.T, hosts ...string) string {
	t.Helper()
	return writeInventory(t, hosts, func(d document) {
		d.spec()["registries"] = []map[string]any{{"name": "registry.example.com", "credentialsFile": c.login}}
	})
}

// hostsLeave takes hosts out of one cluster in each way. Each part stands on the one before.
func hostsLeave(t *testing.T) {
	borrowSpares(t, newcomer)
	borrowHosts(t)
	password, stored := rand.Text(), rand.Text()
	login := []byte("puller:" + password)
	c := markedCluster{login: filepath.Join(t.TempDir(), "login"), marks: []string{password, base64.StdEncoding.EncodeToString(login), stored}}
	if err := os.WriteFile(c.login, login, 0o600); err != nil {
		t.Fatal(err)
	}
	path := c.inventory(t, baseHosts...)
	installWith(t, path)
	kubectl(t, "create", "configmap", "marked", "--from-literal", "mark="+stored)
	awaitProtected(t, path, 0, 2*time.Minute)
	for _, s := range new(watcher).secretsOf(t, masters) {
		c.marks = append(c.marks, s.text)
	}
	inOrder(t,
		part{"replace --with wipes", c.replaceWipes},
		part{"a removed master and a removed balancer boot", c.removedHostsBoot},
		part{"remove wipes", c.removeWipes},
		part{"reset wipes", c.resetWipes},
	)
}

// holders returns the files of a host's whole disk that have a mark.
func (c markedCluster) holders(t *testing.T, host string) string {
	t.Helper()
	const search = `find / \( -path /proc -o -path /sys -o -path /dev -o -path /run \) -prune -o -type f -print0 |
		xargs -0r grep -slaF -e "$0"; exit 0`
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	found, err := theLab.Exec(ctx, host, "env", "LC_ALL=C", "sh", "-c", search, strings.Join(c.marks, "\n"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(found))
}

// wipes runs a verb after which the hosts must have no secret. The search must find the first host's before.
func (c markedCluster) wipes(t *testing.T, hosts []string, args ...string) {
	t.Helper()
	before := c.holders(t, hosts[0])
	if t.Logf("%s has secrets in %d files", hosts[0], len(strings.Fields(before))); before == "" {
		t.Fatal("the search finds nothing on a host of the cluster")
	}
	ha(t, append(args, "--backup-directory", t.TempDir())...).want(t, 0)
	for _, host := range hosts {
		if found := c.holders(t, host); found != "" {
			t.Errorf("%s has left, and keeps secrets in:\n%s", host, found)
		}
	}
	wantNoSecrets(t, hosts...) // also those that are the host's own, or are compressed
}

func (c markedCluster) replaceWipes(t *testing.T) {
	path := c.inventory(t, append(slices.Clone(baseHosts), newcomer)...)
	c.wipes(t, []string{"cp-3"}, "replace", "--confirm", "cp-3", "--with", newcomer, path, "cp-3")
}

// removedHostsBoot loses a master, and the balancer with the VIP. Both come back with all their files.
func (c markedCluster) removedHostsBoot(t *testing.T) {
	nodes := []string{"cp-1", "cp-2", newcomer, "w-1"}
	lost, kept := "lb-1", "lb-2"
	if vipHolder(t, c.inventory(t, append(nodes, lost, kept)...)) == kept {
		lost, kept = kept, lost
	}
	turnOff(t, newcomer)
	turnOff(t, lost)
	path := c.inventory(t, append(nodes, kept, "cp-3")...)
	ha(t, "replace", "--confirm", newcomer, "--with", "cp-3", "--backup-directory", t.TempDir(), path, newcomer).want(t, 0)
	path = c.inventory(t, append(slices.Clone(masters), "w-1", kept)...)
	ha(t, "apply", "--yes", path).want(t, 0)

	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre, fewWrites)
	turnOn(t, newcomer, lost)
	wantKeptOut(t, newcomer, "kubelet")
	wantKeptOut(t, lost, "keepalived")
	wantOnlyHolder(t, kept, append(slices.Clone(baseHosts), newcomer))
	ps.unnoticed(t, "a removed master and a removed balancer boot")
	wantMembers(t, masters)

	bareAgain(t, lost)
	ha(t, "apply", "--yes", c.inventory(t, baseHosts...)).want(t, 0)
}

func (c markedCluster) removeWipes(t *testing.T) {
	hosts := slices.Clone(baseHosts)
	for _, host := range []string{"w-1", "cp-3"} {
		c.wipes(t, []string{host}, "remove", "--force", "--confirm", host, c.inventory(t, hosts...), host)
		hosts = slices.DeleteFunc(hosts, func(name string) bool { return name == host })
	}
}

func (c markedCluster) resetWipes(t *testing.T) {
	hosts := []string{"cp-1", "cp-2", "lb-1", "lb-2"}
	c.wipes(t, hosts, "reset", "--confirm", clusterName, c.inventory(t, hosts...))
}

// oldMastersBoot has the masters balance, so that two from before a recovery would bring a quorum and the VIP.
func oldMastersBoot(t *testing.T) {
	borrowHosts(t)
	whole := balancing(t, "masters", append(slices.Clone(masters), "w-1")...)
	installWith(t, whole)
	kubeconfig, lost := kubeconfigOf(t, whole), masters[:2]
	for _, host := range lost {
		turnOff(t, host)
	}
	ha(t, "recover", "--confirm", clusterName, "--backup-directory", t.TempDir(), "--lost", strings.Join(lost, ","), whole).want(t, 0)
	ha(t, "apply", "--yes", balancing(t, "masters", "cp-3", "w-1")).want(t, 0)

	ps := startProbes(t, kubeconfig, asTheyAre, fewWrites)
	turnOn(t, lost...)
	for _, host := range lost {
		wantKeptOut(t, host, "kubelet")
	}
	wantOnlyHolder(t, "cp-3", masters)
	ps.unnoticed(t, "two masters from before a recovery boot")
}

// wantKeptOut waits for the end of a host's boot, in which the guard of that unit must have refused.
func wantKeptOut(t *testing.T, host, unit string) {
	t.Helper()
	awaitOnHost(t, host, "the guard's verdict", "journalctl -b -u "+unit+" | grep -q 'gone on without'")
	awaitOnHost(t, host, "the end of the boot", "systemctl is-system-running | grep -qE 'running|degraded'")
	if running := shell(t, host, "pgrep -l -x 'kubelet|etcd|kube-apiserver|keepalived'; exit 0"); running != "" {
		t.Errorf("%s has left the cluster, and runs %s", host, running)
	}
}

// wantOnlyHolder watches the VIP for longer than keepalived needs to take it.
func wantOnlyHolder(t *testing.T, holder string, hosts []string) {
	t.Helper()
	for range 20 {
		for host, shown := range onEach(t, hosts, "ip -oneline address show to "+theLab.VIP) {
			if holds := shown != ""; holds != (host == holder) {
				t.Fatalf("%s holds the VIP: %t; want it on %s alone", host, holds, holder)
			}
		}
		time.Sleep(time.Second)
	}
}
