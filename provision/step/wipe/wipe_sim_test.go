package wipe_test

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/reset"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const mark = "MARKED-SECRET"

// usedPlaces are where a long life leaves secrets, beside those of an install.
var usedPlaces = []string{
	"/etc/kubernetes.ha-install-0/pki/ca.key", "/etc/kubernetes/pki/ca.key.ha-install-0",
	"/var/lib/etcd/member.ha-install-0/snap/db", "/var/lib/etcd.ha-install-0/member/snap/db", "/var/lib/etcd/survivor/db",
	"/var/lib/ha-install/before/v1.35.0/pki/ca.key", "/var/lib/ha-install/before/encryption-keys.yaml",
	"/var/lib/ha-install/kept/etc/kubernetes/pki/ca.key.ha-install-0",
	"/var/lib/ha-install/kept/etc/kubernetes/apiserver/encryption.yaml.ha-install-0",
	"/var/lib/ha-install/kept/etc/default/ha-install-proxy.ha-install-0",
	"/var/lib/ha-install/kept/etc/containerd/certs.d/r.example/hosts.toml.ha-install-0",
	"/var/lib/ha-install/transit-20270101T000000Z/snapshot.db", "/var/lib/ha-install/restore/1.db", "/var/lib/ha-install/staged/kubeconfig",
	"/var/lib/ha-install/kubelet-client.pem", "/var/lib/ha-install/authentication.previous", "/var/lib/ha-install/steps/old/output",
	"/var/lib/ha-install/backups/prod/." + backup.Name(time.Unix(0, 0)) + ".part/snapshot.db",
	"/var/lib/ha-install/backups/prod/." + backup.Name(time.Unix(0, 0)) + ".0123456789ab.part/snapshot.db",
	"/etc/ha-install/copies/1-credentials", "/etc/default/ha-install-proxy", "/etc/containerd/certs.d/r.example/hosts.toml",
	"/var/lib/containerd/io.containerd.metadata.v1.bolt.ha-install-0/meta.db",
	"/var/log/kubernetes/audit/audit.log", "/var/log/pods/shop_db_1/db/0.log",
}

// ownersFiles are not ours to delete.
var ownersFiles = []string{
	"/mnt/disks/volume/data", "/etc/containerd/certs.d/own.example/hosts.toml",
	"/var/lib/ha-install/kept/etc/kubernetes/apiserver/audit-policy.yaml.ha-install-0",
	"/var/lib/ha-install/kept/etc/containerd/config.toml.ha-install-0", "/var/lib/ha-install/backups/other/20270101T000000Z/snapshot.db",
}

// use gives hosts marked secrets, and returns those with the ones that the install has made.
func use(w *sim.World, hosts ...inventory.Host) [][]byte {
	secrets := [][]byte{[]byte(mark), []byte("PRIVATE KEY"), []byte("client-key-data"), []byte("AGE-SECRET-KEY"), []byte("token: ")}
	for _, ih := range hosts {
		h := w.Host(ih.Name)
		for _, p := range usedPlaces {
			if ih.Role == inventory.RoleControlPlane || !strings.Contains(p, "/backups/") && !strings.HasPrefix(p, "/var/lib/etcd") {
				h.Put(p, 0o600, templates.Header+"\n"+mark)
			}
		}
		for _, p := range ownersFiles {
			h.Put(p, 0o600, "the owner's")
		}
	}
	return append(secrets, w.Host("cp-1").Files[templates.EncryptionConfigPath].Content)
}

// search returns all files of a host that have a secret or etcd's data.
func search(t *testing.T, h *sim.Host, secrets [][]byte) (found []string) {
	t.Helper()
	for p, f := range h.Files {
		data := strings.HasPrefix(p, "/var/lib/etcd") || strings.Contains(p, "/prod/")
		if data || slices.ContainsFunc(secrets, func(s []byte) bool { return bytes.Contains(f.Content, s) }) {
			found = append(found, p)
		}
	}
	for _, p := range ownersFiles {
		if _, there := h.Files[p]; !there {
			t.Errorf("%s has lost %s", h.Name(), p)
		}
	}
	return found
}

func TestAHostThatLeavesKeepsNoSecret(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	for _, row := range []struct {
		host string
		keep bool
	}{{"cp-2", false}, {"w-1", false}, {"cp-2", true}} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			ih, _ := c.HostByName(row.host)
			secrets := use(w, ih)
			remove := func(keep bool) []string {
				o := members.RemoveOptions{Host: row.host, Force: true, KeepSecrets: keep}
				if _, err := scenario.RemoveHost(t.Context(), w, scenario.WithoutCA(c), o, nil); err != nil {
					t.Fatal(err)
				}
				return search(t, w.Host(row.host), secrets)
			}
			if row.keep && !slices.Contains(remove(true), usedPlaces[0]) {
				t.Errorf("--keep-secrets has deleted %s", usedPlaces[0])
			}
			if found := remove(false); len(found)+len(w.Violations()) > 0 {
				t.Errorf("%+v: it keeps %q; %q", row, found, w.Violations())
			}
		})
	}
}

func TestResetLeavesNoSecret(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.MayLoseQuorum = true
		secrets := use(w, c.Nodes()...)
		only := scheduled(t, w, "cp-2", "cp-3")
		if _, err := scenario.ResetWith(t.Context(), w, c, reset.Options{Backup: scenario.BackupsIn(w)}, nil); err != nil {
			t.Fatal(err)
		}
		for _, ih := range c.Nodes() {
			if found := search(t, w.Host(ih.Name), secrets); len(found) > 0 {
				t.Errorf("%s keeps %q", ih.Name, found)
			}
		}
		if e, there := backup.In(w.TempDir(), "prod").Named(only); !there || e.Err != nil {
			t.Errorf("the backup that only the masters had is lost: %v", e.Err)
		}
	})
}

// scheduled gives masters a backup that this machine lacks, and returns its name.
func scheduled(t *testing.T, w *sim.World, masters ...string) string {
	t.Helper()
	made, err := scenario.BackUp(t.Context(), w, clusters.Prod(), snapshot.Options{Directory: t.TempDir()}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range backup.Files() {
		content, err := os.ReadFile(filepath.Join(made.Path, name))
		for _, master := range masters {
			if err == nil {
				w.Host(master).Put(path.Join(templates.BackupDir, "prod", filepath.Base(made.Path), name), 0o600, string(content))
			}
		}
	}
	phase.Pause(t.Context(), 2*time.Second) // the next one gets another name
	return filepath.Base(made.Path)
}

func TestOnlyCopiesMoveFirst(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	segment := func(first, last int) string {
		return fmt.Sprintf("prod/log/1-a/000000000000/%012d-%012d-20270101T000000.000Z-4.log", first, last)
	}
	for _, shared := range []bool{false, true} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			h := w.Host("cp-2")
			only, copied, cut := scheduled(t, w, "cp-2"), scheduled(t, w, "cp-2", "cp-3"), scheduled(t, w, "cp-2", "cp-3")
			w.Host("cp-3").Put(path.Join(templates.BackupDir, "prod", cut, backup.SnapshotFile), 0o600, "short")
			logs := map[string][]string{"cp-1": {segment(8, 14)}, "cp-2": {segment(1, 9), segment(10, 19)}, "cp-3": {segment(15, 30)}}
			for master, files := range logs {
				for _, file := range files {
					w.Host(master).Put(path.Join(templates.BackupDir, file), 0o600, "data")
				}
			}
			if shared {
				h.Put(sim.SharedMount, 0o600, templates.BackupDir)
			}
			o := members.RemoveOptions{Host: "cp-2", Force: true}
			if _, err := scenario.RemoveHost(t.Context(), w, scenario.WithoutCA(c), o, nil); err != nil {
				t.Fatal(err)
			}
			for name, moves := range map[string]bool{only: !shared, copied: false, cut: !shared} {
				_, here := backup.In(w.TempDir(), "prod").Named(name)
				_, there := h.Files[path.Join(templates.BackupDir, "prod", name, backup.SnapshotFile)]
				if here != moves || there != shared {
					t.Errorf("shared %t: %s is on this machine: %t, on the host: %t", shared, name, here, there)
				}
			}
			files, err := changelog.List(t.Context(), changelog.Directory(w.TempDir()), "prod")
			if moved := len(files) == 1 && files[0].Path == segment(1, 9); err != nil || moved == shared || len(w.Lost()) > 0 {
				t.Errorf("shared %t: this machine has the log %+v, %v; lost: %q", shared, files, err, w.Lost())
			}
		})
	}
}
