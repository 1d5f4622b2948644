package inputs

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/helper/resaved"
)

func TestResavedSignersAndKnownHosts(t *testing.T) {
	t.Parallel()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	ca := &x509.Certificate{SerialNumber: big.NewInt(1), IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(nil, ca, ca, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	for form, text := range resaved.Encoded(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))) {
		if _, _, err := upstream.ReadTrust(resaved.File(t, text)); err != nil {
			t.Errorf("signers, %s: %v", form, err)
		}
	}
	public, err := ssh.NewPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	for encoding, text := range resaved.Unmarked("cp-1 " + string(ssh.MarshalAuthorizedKey(public))) {
		if _, err := sshconn.KnownHosts(resaved.File(t, text)); err == nil || !strings.Contains(err.Error(), "iconv -f "+encoding) {
			t.Errorf("%s without a mark: %v", encoding, err)
		}
	}
	for form, text := range resaved.Saved("cp-1 " + string(ssh.MarshalAuthorizedKey(public))) {
		check, err := sshconn.KnownHosts(resaved.File(t, text))
		if err == nil {
			err = check("cp-1:22", &net.TCPAddr{IP: net.IPv4(192, 0, 2, 11), Port: 22}, public)
		}
		if err != nil {
			t.Errorf("known hosts, %s: %v", form, err)
		}
	}
}
