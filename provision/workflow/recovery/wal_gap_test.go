package recovery

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.uber.org/zap"
)

// putAndCount runs a real etcd on dir, writes keys, and returns the number of all keys.
func putAndCount(t *testing.T, dir string, force bool, keys ...string) int64 {
	t.Helper()
	cfg := embed.NewConfig()
	cfg.Dir, cfg.ForceNewCluster, cfg.EnableGRPCGateway = dir, force, false
	anyPort := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenPeerUrls, cfg.ListenClientUrls = anyPort, anyPort
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	e, err := embed.StartEtcd(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	<-e.Server.ReadyNotify()
	client := v3client.New(e.Server)
	defer client.Close()
	for _, key := range keys {
		if _, err := client.Put(t.Context(), key, "x"); err != nil {
			t.Fatal(err)
		}
	}
	all, err := client.Get(t.Context(), "", clientv3.WithFromKey())
	if err != nil {
		t.Fatal(err)
	}
	return all.Count
}

func TestCommitWALBehindItsDatabase(t *testing.T) {
	t.Parallel()
	dir, early := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "wal")
	log := filepath.Join(dir, "member", "wal")
	putAndCount(t, dir, false, "a")
	if err := os.CopyFS(early, os.DirFS(log)); err != nil {
		t.Fatal(err)
	}
	putAndCount(t, dir, false, "b", "c", "d")
	if err := os.RemoveAll(log); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(early, log); err != nil {
		t.Fatal(err)
	}
	if out, err := commitWAL(t, log); err != nil || !strings.HasPrefix(out, "its database is ahead of its log") {
		t.Fatalf("%q, %v", out, err)
	}
	if n := putAndCount(t, dir, true, "e"); n != 5 {
		t.Errorf("%d keys, want 5", n)
	}
}
