package slowline

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

// echo returns the near end of a line to a server that returns what it gets.
func echo(t *testing.T, shape Shape) (*Line, string) {
	t.Helper()
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	go func() {
		for {
			conn, err := server.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(conn, conn)
				_ = conn.Close()
			}()
		}
	}()
	line := New(shape)
	t.Cleanup(line.Close)
	near, err := line.Forward(server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return line, near
}

func thereAndBack(t *testing.T, near string, size int) {
	conn, err := net.Dial("tcp", near)
	if err != nil {
		t.Error(err)
		return
	}
	defer func() { _ = conn.Close() }()
	sent := make([]byte, size)
	_, _ = rand.Read(sent)
	go func() {
		_, _ = conn.Write(sent)
		_ = conn.(*net.TCPConn).CloseWrite()
	}()
	if got, err := io.ReadAll(conn); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d of %d bytes came back, or others: %v", len(got), size, err)
	}
}

func TestDelayKeepsOrderAndThroughput(t *testing.T) {
	_, near := echo(t, Shape{RoundTrip: 200 * time.Millisecond, Jitter: 50 * time.Millisecond})
	began := time.Now()
	thereAndBack(t, near, 4<<20) // 256 packets: one after the other they would take 51 s
	if took := time.Since(began); took < 300*time.Millisecond || took > 10*time.Second {
		t.Errorf("took %s, want a few round trips", took)
	}
}

func TestConnectionsShareTheRate(t *testing.T) {
	const size, connections = 250_000, 4
	line, near := echo(t, Shape{Up: 8 * Mbit})
	began := time.Now()
	var all sync.WaitGroup
	for range connections {
		all.Go(func() { thereAndBack(t, near, size) })
	}
	all.Wait()
	if took := time.Since(began); took < time.Second {
		t.Errorf("8 Mbit crossed in %s", took)
	}
	if up, down := line.Bytes(); up != size*connections || down != up {
		t.Errorf("counted %d bytes up and %d down", up, down)
	}
}

func TestAReroutedInventoryLogsInAcrossTheLine(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	server := sshd.New(t, sshd.Options{})
	path := filepath.Join(t.TempDir(), "inventory.yaml")
	text := fmt.Sprintf(`{apiVersion: ha-install.io/v1alpha1, kind: Cluster, metadata: {name: far}, spec: {
  kubernetes: {version: %s}, endpoint: {host: 192.0.2.10}, loadBalancer: {mode: external},
  ssh: {port: %d, agent: false, identityFiles: [%q], knownHosts: [%q]},
  hosts: [{name: cp-1, address: 127.0.0.1, internalAddress: 192.0.2.21, role: control-plane},
    {name: cp-2, address: 192.0.2.22, role: control-plane}, {name: cp-3, address: 192.0.2.23, role: control-plane}]}}`,
		inventory.TestedVersions[0], server.Port(), server.KeyFile, server.KnownHosts(t))
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	line := New(Shape{})
	defer line.Close()
	if err := line.Reroute(path, home); err != nil {
		t.Fatal(err)
	}
	rerouted, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	cluster, _, err := inventory.Parse(path, rerouted)
	if err != nil {
		t.Fatal(err)
	}
	if address := cluster.Spec.Hosts[1].Address; address != "192.0.2.22" {
		t.Errorf("cp-2 has moved to %s", address)
	}
	config, err := sshconn.ConfigFor(t.Context(), cluster, cluster.Spec.Hosts[0], "")
	if err != nil {
		t.Fatal(err)
	}
	conn, err := sshconn.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	conn.Shut(nil)
	if up, down := line.Bytes(); up == 0 || down == 0 {
		t.Errorf("counted %d bytes up and %d down", up, down)
	}
}
