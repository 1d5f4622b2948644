package etcdtest

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/etcd"
)

// Fill writes until etcd takes no more.
func (c *Cluster) Fill(t testing.TB) {
	t.Helper()
	c.fill(t)
}

// FillWithKeys fills etcd with keys that compaction cannot free. It writes concurrently: etcd
// checks the quota before each write, so the database overshoots it on any machine.
func (c *Cluster) FillWithKeys(t testing.TB) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	cl := c.client(t)
	block := strings.Repeat("x", 64<<10)
	var writers sync.WaitGroup
	for w := range 16 {
		writers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				if _, err := cl.Put(ctx, fmt.Sprintf("/registry/fill/%d-%d", w, i), block); err != nil {
					return
				}
			}
		})
	}
	writers.Wait()
	if ctx.Err() != nil {
		t.Fatal("the quota was never reached")
	}
}

// Quota restarts all members with a new quota.
func (c *Cluster) Quota(t testing.TB, bytes int64) {
	t.Helper()
	c.quota = bytes
	for _, m := range c.Members {
		m.Stop()
	}
	for _, m := range c.Members {
		if err := m.start(); err != nil {
			t.Fatal(err)
		}
	}
}

// Snapshot saves a member's snapshot to a temporary file and returns its path.
func (c *Cluster) Snapshot(t testing.TB, m *etcd.Members, name string) string {
	t.Helper()
	stream, err := m.Snapshot(context.Background(), name)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	file := filepath.Join(t.TempDir(), "snapshot.db")
	f, err := os.Create(file)
	if err == nil {
		_, err = io.Copy(f, stream)
	}
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// Restore restarts all members as a new cluster from a snapshot, using etcdutl as the product
// does.
func (c *Cluster) Restore(t testing.TB, snapshot, token string) {
	t.Helper()
	tool := etcdutl(t)
	var initial []string
	for _, m := range c.Members {
		initial = append(initial, m.Name+"="+m.PeerURL)
	}
	c.token = token
	for _, m := range c.Members {
		m.Stop()
		m.Dir += "-" + token
		m.init, m.new = strings.Join(initial, ","), false
		out, err := exec.Command(tool, "snapshot", "restore", snapshot, "--name", m.Name, "--initial-cluster", m.init, "--initial-cluster-token", token,
			"--initial-advertise-peer-urls", m.PeerURL, "--data-dir", m.Dir, "--bump-revision", "1000000000", "--mark-compacted").CombinedOutput()
		if err != nil {
			t.Fatalf("etcdutl: %v\n%s", err, out)
		}
	}
	started := make(chan error, len(c.Members))
	for _, m := range c.Members {
		go func() { started <- m.start() }()
	}
	for range c.Members {
		if err := <-started; err != nil {
			t.Fatal(err)
		}
	}
}

var (
	tool      sync.Mutex
	toolBuilt string
)

// etcdutl builds the tool from its own pinned module, in the first caller's directory. Other
// tests link it into theirs, so that it outlives that test.
func etcdutl(t testing.TB) string {
	t.Helper()
	tool.Lock()
	defer tool.Unlock()
	into := filepath.Join(t.TempDir(), "etcdutl")
	if err := os.Link(toolBuilt, into); err == nil {
		return into
	}
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "build", "-mod=readonly", "-trimpath", "-buildvcs=false", "-ldflags=-s", "-o", into, "go.etcd.io/etcd/etcdutl/v3")
	build.Dir = filepath.Join(strings.TrimSpace(string(dir)), "test", "etcdtest", "etcdutl")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build etcdutl: %v\n%s", err, out)
	}
	toolBuilt = into
	return into
}
