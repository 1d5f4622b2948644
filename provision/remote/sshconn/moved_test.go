package sshconn

import (
	"crypto/ed25519"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconfig"
)

func TestAMovedHostIsVerifiedByItsOldAddress(t *testing.T) {
	var keys [2]ssh.PublicKey
	for i := range keys {
		public, _, _ := ed25519.GenerateKey(nil)
		keys[i], _ = ssh.NewPublicKey(public)
	}
	own, neighbours, file := keys[0], keys[1], filepath.Join(t.TempDir(), "known_hosts")
	entries := knownhosts.Line([]string{knownhosts.HashHostname("10.0.0.1")}, own) + "\n" + knownhosts.Line([]string{"10.0.0.2"}, neighbours) // no final newline
	if err := os.WriteFile(file, []byte(entries), 0o600); err != nil {
		t.Fatal(err)
	}
	plain := Config{Name: "cp-1", Address: "10.1.0.1", KnownHosts: []string{file}}.WithDefaults()
	check := func(cfg Config, key ssh.PublicKey) error {
		v, err := newVerifier(cfg)
		if err != nil {
			t.Fatal(err)
		}
		return v.check("", &net.TCPAddr{}, key)
	}
	if err := check(plain, own); err == nil || !strings.Contains(err.Error(), host.KnownElsewhere+" ("+file+":1)") {
		t.Errorf("without the old address: %v", err)
	}

	var former inventory.Cluster
	former.Spec.Hosts = []inventory.Host{{Name: "cp-1", Address: "10.0.0.1"}}
	moved, s := plain, &settings{sshconfig.ForHome(t.TempDir())}
	moved.former, _ = s.formerAddress(WithFormerAddresses(t.Context(), &former), plain)
	if err := check(moved, own); err != nil || check(moved, neighbours) == nil {
		t.Errorf("with the old address, only the host's own key must pass: %v", err)
	}
	for _, want := range []string{file, ""} {
		if added, err := RememberMoved(moved); added != want || err != nil {
			t.Errorf("added to %q, want %q: %v", added, want, err)
		}
	}
	neighbour := plain
	neighbour.Address = "10.0.0.2"
	if err := errors.Join(check(plain, own), check(neighbour, neighbours)); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}
