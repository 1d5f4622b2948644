package signature

import (
	"bytes"
	"crypto/x509"
	_ "embed"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp"
)

var (
	//go:embed fulcio.pem
	fulcio string
	//go:embed runc.keyring
	runcKeyring string

	errPrivateKey = errors.New("it is a private key; use only CA certificates and PGP public keys")
)

// Trust holds the trusted CAs and PGP keys. It is safe for concurrent use.
type Trust struct {
	authorities []*x509.Certificate
	keys        openpgp.EntityList
}

// Upstream trusts Sigstore's public Fulcio CA and runc's maintainers.
func Upstream() *Trust {
	t, err := Parse([]byte(fulcio + runcKeyring))
	if err != nil {
		panic("embedded keys: " + err.Error())
	}
	return t
}

// Parse trusts only the PEM CA certificates and armored PGP public keys in data,
// and ignores text between them. Chains that come with a signature are not read,
// so data must include the CA that issues the signing certificates.
func Parse(data []byte) (*Trust, error) {
	const begin = "-----BEGIN "
	blocks := bytes.Split(data, []byte(begin))[1:]
	t := &Trust{}
	for i, rest := range blocks {
		kind, _, _ := bytes.Cut(rest, []byte("-----"))
		if err := t.add(string(kind), append([]byte(begin), rest...)); err != nil {
			return nil, fmt.Errorf("block %d: %w", i+1, err)
		}
	}
	if len(t.authorities)+len(t.keys) == 0 {
		return nil, errors.New("found no PEM CA certificate and no armored PGP public key")
	}
	return t, nil
}

// Keys returns the trusted PGP keys.
func (t *Trust) Keys() openpgp.EntityList { return slices.Clone(t.keys) }

func (t *Trust) add(kind string, block []byte) error {
	switch {
	case strings.Contains(kind, "PRIVATE KEY"):
		return errPrivateKey
	case kind == "CERTIFICATE":
		cert, err := parseCertificate(block)
		if err != nil {
			return err
		}
		if !cert.IsCA {
			return errors.New("the certificate is not a CA; use the certificate of its issuer")
		}
		t.authorities = append(t.authorities, cert)
	case kind == openpgp.PublicKeyType:
		keys, err := openpgp.ReadArmoredKeyRing(bytes.NewReader(block))
		if err != nil {
			return fmt.Errorf("invalid PGP key: %w", err)
		}
		if slices.ContainsFunc(keys, func(e *openpgp.Entity) bool { return e.PrivateKey != nil }) {
			return errPrivateKey
		}
		t.keys = append(t.keys, keys...)
	default:
		return errors.New("expected CERTIFICATE or " + openpgp.PublicKeyType)
	}
	return nil
}

func parseCertificate(data []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(data)
	if block == nil {
		return nil, errors.New("invalid certificate: expected PEM")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("invalid certificate: %w", err)
	}
	return cert, nil
}
