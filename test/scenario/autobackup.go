package scenario

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/autobackup"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/sim"
	"github.com/ha-install/ha-install/test/sshd"
)

const ASecretKey = "not/a/secret/of/anybody"

// CopiedEvery is c with scheduled backups that go to all kinds of places.
func CopiedEvery(t *testing.T, c *inventory.Cluster, every string) *inventory.Cluster {
	t.Helper()
	s := sshd.New(t, sshd.Options{})
	keys := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keys, []byte("[default]\naws_access_key_id = tester\naws_secret_access_key = "+ASecretKey+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	with := BackedUpEvery(c, every)
	with.Spec.Backup.Copies = []inventory.BackupCopy{
		{To: fmt.Sprintf("sftp://backup@%s:%d/srv/backups", s.Host(), s.Port()), SSH: inventory.SSH{IdentityFiles: []string{s.KeyFile}, KnownHosts: []string{s.KnownHosts(t)}}},
		{To: "s3://bucket/prefix", CredentialsFile: keys},
		{To: "masters:///var/backups/ha-install"},
	}
	return with
}

func smallProgram() (string, error) {
	dir, err := os.MkdirTemp("", "ha-install-test-")
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "ha-install")
	return file, os.WriteFile(file, ElfHead(), 0o755)
}

// ElfHead is the least that is a 64-bit program for Linux.
func ElfHead() []byte {
	head := make([]byte, 64)
	copy(head, "\x7fELF\x02\x01\x01")
	head[16], head[18], head[20] = 2, 62, 1   // executable, amd64, version 1
	head[52], head[54], head[58] = 64, 56, 64 // sizes of the head, and of entries of its tables
	return head
}

// BackedUpEvery is c with scheduled backups.
func BackedUpEvery(c *inventory.Cluster, every string) *inventory.Cluster {
	with := *c
	with.Spec.Backup = inventory.Backup{Schedule: every, Keep: 7, Recipients: []string{"age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"}}
	return &with
}

// WithSchedule is a finished cluster that makes backups by itself, and has made one
// on each master.
func WithSchedule(t *testing.T, c *inventory.Cluster) *sim.State {
	return Aged(t, clusters.Prod(), func(w *sim.World) {
		if _, _, err := RunWorkflow(context.Background(), w, c, autobackup.Install(), nil); err != nil {
			t.Fatal(err)
		}
		for _, ih := range c.ControlPlanes() {
			w.Host(ih.Name).Put(templates.BackupDir+"/prod/one/snapshot.db", 0o600, "a backup")
			w.Host(ih.Name).Put(templates.BackupStatePath, 0o600, `{"outcome":"made one"}`)
		}
	})
}

// The program of tests is the head of one, or each run would send the tests
// themselves.
func init() { autobackup.ExecutablePath = sync.OnceValues(smallProgram) }
