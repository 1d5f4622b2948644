// Package signer signs the test mirror's files in upstream's formats, with keys
// of its own.
package signer

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
)

const name = "ha-install test mirror"

// Signer has a CA in place of Fulcio, and a PGP key. It is safe for concurrent use.
type Signer struct {
	ca    *x509.Certificate
	caKey *ecdsa.PrivateKey
	pgp   *openpgp.Entity
	trust []byte
}

type keyFile struct{ CA, CAKey, PGPKey, Trust []byte }

// Open reads the keys in dir. The first call creates them.
func Open(dir string) (*Signer, error) {
	path := filepath.Join(dir, "signer.json")
	s, err := load(path)
	if errors.Is(err, fs.ErrNotExist) {
		if err = create(path); err == nil {
			s, err = load(path)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("signing keys in %s: %w", path, err)
	}
	return s, nil
}

// Trust returns the CA certificate and the PGP public key, for signature.Parse.
func (s *Signer) Trust() []byte { return bytes.Clone(s.trust) }

func load(path string) (*Signer, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var keys keyFile
	if err := json.Unmarshal(data, &keys); err != nil {
		return nil, err
	}
	ca, caErr := x509.ParseCertificate(keys.CA)
	caKey, keyErr := x509.ParseECPrivateKey(keys.CAKey)
	pgp, pgpErr := openpgp.ReadEntity(packet.NewReader(bytes.NewReader(keys.PGPKey)))
	return &Signer{ca, caKey, pgp, keys.Trust}, errors.Join(caErr, keyErr, pgpErr)
}

func create(path string) error {
	created := time.Unix(1, 0) // before the time of any fake clock
	ca, caKey, caErr := newCA(created)
	public, private, pgpErr := newPGPKey(created)
	if err := errors.Join(caErr, pgpErr, os.MkdirAll(filepath.Dir(path), 0o755)); err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(path), "*.part")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	keys := keyFile{CA: ca, CAKey: caKey, PGPKey: private, Trust: append(certificatePEM(ca), public...)}
	if err := errors.Join(json.NewEncoder(file).Encode(keys), file.Sync(), file.Close()); err != nil {
		return err
	}
	// Unlike a rename, a link keeps the keys of a process that came first.
	if err := os.Link(file.Name(), path); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

func newCA(created time.Time) (certDER, keyDER []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	ca := &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: created, NotAfter: created.AddDate(200, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	if certDER, err = x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key); err != nil {
		return nil, nil, err
	}
	keyDER, err = x509.MarshalECPrivateKey(key)
	return certDER, keyDER, err
}

func newPGPKey(created time.Time) (armoredPublic, private []byte, err error) {
	config := &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA, Time: func() time.Time { return created }}
	key, err := openpgp.NewEntity(name, "", "mirror@example.com", config)
	if err != nil {
		return nil, nil, err
	}
	var public, secret bytes.Buffer
	w, err := armor.Encode(&public, openpgp.PublicKeyType, nil)
	if err != nil {
		return nil, nil, err
	}
	err = errors.Join(key.SerializePrivate(&secret, config), key.Serialize(w), w.Close())
	return append(public.Bytes(), '\n'), secret.Bytes(), err
}

func certificatePEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}
