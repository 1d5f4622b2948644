package relay

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

var aday = time.Date(2026, 11, 23, 4, 5, 6, 0, time.UTC)

// newBackup creates a valid backup of a cluster.
func newBackup(t *testing.T, cluster, ca string, at time.Time) backup.Entry {
	t.Helper()
	d, err := backup.In(t.TempDir(), cluster).Begin(at)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	s, err := d.WriteSnapshot(t.Context(), bytes.NewReader(snapdb.Sent(snapdb.Database(t, 5000, 1))), nil)
	if err != nil {
		t.Fatal(err)
	}
	path, err := d.Commit(backup.Manifest{Cluster: cluster, CASHA256: ca, Quorum: true, Verdict: quorum.Pass, Snapshot: s, Scheduled: true})
	if err != nil {
		t.Fatal(err)
	}
	return backup.Read(path)
}

// authority is a CA that signs for loopback.
type authority struct {
	t    *testing.T
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a := &authority{t: t}
	der, key := a.sign(&x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	a.cert, a.key = cert, key
	return a
}

func (a *authority) sign(c *x509.Certificate) ([]byte, *ecdsa.PrivateKey) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	c.SerialNumber, c.Subject = big.NewInt(time.Now().UnixNano()), pkix.Name{CommonName: "etcd"}
	c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	parent, by := a.cert, a.key
	if parent == nil {
		parent, by = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, by)
	if err != nil {
		a.t.Fatal(err)
	}
	return der, key
}

// config has a certificate for one use, and trusts the authority for the other.
func (a *authority) config(use x509.ExtKeyUsage) *tls.Config {
	der, key := a.sign(&x509.Certificate{KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{use}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, RootCAs: pool, ClientCAs: pool}
}

// master is a receiver that serves one connection at a time.
type master struct {
	Receiver
	address string
	dir     string
	ended   chan error // how each connection ended
}

func listen(t *testing.T, a *authority, change func(*Receiver)) *master {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	dir := filepath.Join(t.TempDir(), "copies")
	m := &master{Receiver{Cluster: "prod", CASHA256: "ours", Directories: []string{dir}, MakeSpace: leaving(0)}, l.Addr().String(), dir, make(chan error, 10)}
	if change != nil {
		change(&m.Receiver)
	}
	cfg := a.config(x509.ExtKeyUsageServerAuth)
	ctx := t.Context()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			m.ended <- m.Serve(ctx, c, cfg)
		}
	}()
	return m
}

// has lists the cluster's directory of copies.
func (m *master) has(t *testing.T) string {
	t.Helper()
	found, err := os.ReadDir(filepath.Join(m.dir, "prod"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	var names []string
	for _, d := range found {
		names = append(names, d.Name())
	}
	return strings.Join(names, " ")
}

func TestACopyOnAnotherMaster(t *testing.T) {
	a := newAuthority(t)
	var kept []string
	m := listen(t, a, func(r *Receiver) {
		r.Took = func(_ context.Context, s backup.Store, e backup.Entry) error {
			if kept = append(kept, filepath.Base(e.Path)); len(kept) > 1 {
				return errors.New("no right to remove")
			}
			return nil
		}
	})
	e := newBackup(t, "prod", "ours", aday)
	for _, again := range []bool{false, true} {
		if there, err := Send(t.Context(), m.address, a.config(x509.ExtKeyUsageClientAuth), m.dir, e); err != nil || there != again {
			t.Fatalf("there %v, want %v: %v", there, again, err)
		}
	}
	r, err := backup.Verify(t.Context(), filepath.Join(m.dir, "prod", backup.Name(aday)), backup.Expected{Cluster: "prod", CASHA256: "ours"})
	if err != nil || !r.Whole || m.has(t) != backup.Name(aday) || len(kept) != 1 {
		t.Errorf("%+v, %v; there %s, kept %q", r, err, m.has(t), kept)
	}
	var untidy *PruneError
	if _, err := Send(t.Context(), m.address, a.config(x509.ExtKeyUsageClientAuth), m.dir, newBackup(t, "prod", "ours", aday.Add(time.Hour))); !errors.As(err, &untidy) || !strings.Contains(err.Error(), "no right to remove") {
		t.Errorf("retention that failed: %v", err)
	}
	if info, err := os.Stat(filepath.Join(m.dir, "prod")); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
}

// A master accepts only a valid backup of its own cluster, into a configured directory. A
// rejected one leaves nothing behind.
func TestAMasterRefuses(t *testing.T) {
	a := newAuthority(t)
	e := newBackup(t, "prod", "ours", aday)
	damaged := newBackup(t, "prod", "ours", aday)
	alter(t, filepath.Join(damaged.Path, backup.SnapshotFile))
	short := newBackup(t, "prod", "ours", aday)
	if err := os.Truncate(filepath.Join(short.Path, backup.SnapshotFile), 4096); err != nil {
		t.Fatal(err)
	}
	edited := newBackup(t, "prod", "ours", aday)
	alter(t, filepath.Join(edited.Path, backup.ManifestFile))
	for name, row := range map[string]struct {
		e    backup.Entry
		dir  string // "" for the right one
		room int64
		why  string
	}{
		"of another cluster":              {newBackup(t, "test", "ours", aday), "", 0, `it belongs to cluster "test"`},
		"of a cluster with other keys":    {newBackup(t, "prod", "theirs", aday), "", 0, "the CA differs"},
		"into a directory of its own":     {e, "/etc", 0, `"/etc" is not a directory for copies on this master`},
		"into a directory beside":         {e, "+/../x", 0, "is not a directory for copies on this master"},
		"damaged on the way":              {damaged, "", 0, "failed verification"},
		"shorter than it says":            {short, "", 0, "EOF"},
		"with a manifest that was edited": {edited, "", 0, "manifest"},
		"without room":                    {e, "", 1 << 60, "not enough space"},
	} {
		t.Run(name, func(t *testing.T) {
			m := listen(t, a, func(r *Receiver) { r.MakeSpace = leaving(row.room) })
			dir := row.dir
			if dir == "" || dir[0] == '+' {
				dir = m.dir + strings.TrimPrefix(dir, "+")
			}
			_, err := Send(t.Context(), m.address, a.config(x509.ExtKeyUsageClientAuth), dir, row.e)
			if err == nil || !strings.Contains(err.Error(), row.why) {
				t.Errorf("%v, want %q", err, row.why)
			}
			if ended := <-m.ended; ended == nil {
				t.Error("the receiver reported success")
			}
			if left := m.has(t); left != "" {
				t.Errorf("left: %s", left)
			}
		})
	}
}

func alter(t *testing.T, file string) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 1
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestExistingCopyIsNotOverwritten(t *testing.T) {
	a := newAuthority(t)
	m := listen(t, a, nil)
	e := newBackup(t, "prod", "ours", aday)
	send := func(e backup.Entry) error {
		_, err := Send(t.Context(), m.address, a.config(x509.ExtKeyUsageClientAuth), m.dir, e)
		return err
	}
	if err := send(e); err != nil {
		t.Fatal(err)
	}
	second := newBackup(t, "prod", "ours", aday)
	d, err := backup.In(t.TempDir(), "prod").Begin(aday)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	m2 := second.Manifest
	m2.Program = "another"
	data, err := os.ReadFile(filepath.Join(second.Path, backup.SnapshotFile))
	if err == nil {
		_, err = d.WriteSnapshot(t.Context(), bytes.NewReader(data), nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	other, err := d.Commit(m2)
	if err != nil {
		t.Fatal(err)
	}
	if err := send(backup.Read(other)); err == nil || !strings.Contains(err.Error(), "nothing was overwritten") {
		t.Errorf("another backup of the name: %v", err)
	}
	alter(t, filepath.Join(m.dir, "prod", backup.Name(aday), backup.SnapshotFile))
	if err := send(e); err != nil {
		t.Errorf("over a damaged one: %v", err)
	}
	if r, err := backup.Verify(t.Context(), filepath.Join(m.dir, "prod", backup.Name(aday)), backup.Expected{}); err != nil || !r.Whole {
		t.Errorf("the damaged copy was not replaced: %+v, %v", r.Damage, err)
	}
}

// Both sender and receiver need a certificate from etcd's CA.
func TestMutualTLSIsRequired(t *testing.T) {
	ours, theirs := newAuthority(t), newAuthority(t)
	e := newBackup(t, "prod", "ours", aday)
	m := listen(t, ours, nil)
	stranger := theirs.config(x509.ExtKeyUsageClientAuth)
	stranger.RootCAs = ours.config(x509.ExtKeyUsageClientAuth).RootCAs
	server := ours.config(x509.ExtKeyUsageServerAuth)
	nobody := ours.config(x509.ExtKeyUsageClientAuth)
	nobody.Certificates = nil
	for name, cfg := range map[string]*tls.Config{"another CA's": stranger, "one for servers": server, "none": nobody} {
		if _, err := Send(t.Context(), m.address, cfg, m.dir, e); err == nil {
			t.Errorf("a certificate of %s: taken", name)
		}
		if <-m.ended == nil || m.has(t) != "" {
			t.Errorf("a certificate of %s: there is %q", name, m.has(t))
		}
	}
	impostor := listen(t, theirs, nil)
	if _, err := Send(t.Context(), impostor.address, ours.config(x509.ExtKeyUsageClientAuth), impostor.dir, e); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("an impostor: %v", err)
	}
	// Another service of the same CA, such as etcd, speaks another protocol.
	cfg := ours.config(x509.ExtKeyUsageClientAuth)
	cfg.ServerName, cfg.NextProtos = "127.0.0.1", []string{"h2"}
	if c, err := tls.Dial("tcp", m.address, cfg); err == nil {
		_, err = io.ReadAll(c)
		if c.Close(); err == nil {
			t.Error("h2 was spoken")
		}
	}
}

// A dropped connection leaves neither a backup nor a draft. The next attempt succeeds.
func TestDroppedConnection(t *testing.T) {
	a := newAuthority(t)
	m := listen(t, a, nil)
	e := newBackup(t, "prod", "ours", aday)
	cfg := a.config(x509.ExtKeyUsageClientAuth)
	cfg.ServerName, cfg.NextProtos = "127.0.0.1", []string{protocol}
	raw, err := os.ReadFile(filepath.Join(e.Path, backup.ManifestFile))
	if err != nil {
		t.Fatal(err)
	}
	for _, sent := range []int{0, 100_000} {
		c, err := tls.Dial("tcp", m.address, cfg)
		if err != nil {
			t.Fatal(err)
		}
		l := newPeerConn(c)
		if err := l.writeJSON(hello{Directory: m.dir, Manifest: raw}); err != nil {
			t.Fatal(err)
		}
		if k, err := l.readAnswer(); err != nil || k != send {
			t.Fatalf("%s, %v", k, err)
		}
		if _, err := c.Write(make([]byte, sent)); err != nil {
			t.Fatal(err)
		}
		c.Close()
		if err := <-m.ended; err == nil || m.has(t) != "" {
			t.Errorf("after %d bytes: %v, there is %q", sent, err, m.has(t))
		}
	}
	if _, err := Send(t.Context(), m.address, a.config(x509.ExtKeyUsageClientAuth), m.dir, e); err != nil {
		t.Error(err)
	}
}

// The receiver limits the size of the hello message.
func TestOversizedHelloIsRejected(t *testing.T) {
	a := newAuthority(t)
	m := listen(t, a, nil)
	cfg := a.config(x509.ExtKeyUsageClientAuth)
	cfg.ServerName, cfg.NextProtos = "127.0.0.1", []string{protocol}
	c, err := tls.Dial("tcp", m.address, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	go func() { _, _ = c.Write(bytes.Repeat([]byte("a"), 2*maxHelloBytes)) }()
	var got answer
	if err := json.NewDecoder(c).Decode(&got); err != nil || got.Kind != refused || !strings.Contains(got.Err, "a line of more than") {
		t.Errorf("%+v, %v", got, err)
	}
}

// The size limits also apply to a forged manifest.
func TestSizesAreBounded(t *testing.T) {
	r := Receiver{Cluster: "prod", Directories: []string{"/b"}, MakeSpace: leaving(0)}
	for _, bytes := range []int64{-1, 0, maxPartBytes + 1} {
		d, err := backup.In(t.TempDir(), "prod").Begin(aday)
		if err != nil {
			t.Fatal(err)
		}
		path, err := d.Commit(backup.Manifest{Cluster: "prod", Snapshot: backup.Snapshot{Bytes: bytes}})
		if err != nil {
			t.Fatal(err)
		}
		data, err := os.ReadFile(filepath.Join(path, backup.ManifestFile))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.checkHello(hello{Directory: "/b", Manifest: data}); err == nil || !strings.Contains(err.Error(), "invalid size") {
			t.Errorf("%d bytes: %v", bytes, err)
		}
	}
}

func leaving(spare int64) func(context.Context, backup.Store, int64) error {
	return func(_ context.Context, store backup.Store, size int64) error { return store.CheckSpace(size + spare) }
}
