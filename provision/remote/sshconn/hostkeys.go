package sshconn

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// verifier checks host keys. Verification cannot be switched off.
type verifier struct {
	host     string // name in the inventory, for errors
	address  string // to look up in known_hosts, "host:port"
	callback ssh.HostKeyCallback
	pinned   []ssh.PublicKey
	files    []string // of callback
	any      bool     // negotiate any key type, to report the host's key; check is unaffected
}

// newVerifier reads the pinned keys or, if there are none, the known_hosts files. Missing
// files count as empty.
func newVerifier(cfg Config) (*verifier, error) {
	v := &verifier{host: cfg.Name, address: cfg.HostPort()}
	if cfg.HostKeyAlias != "" {
		v.address = net.JoinHostPort(cfg.HostKeyAlias, "22") // as ssh: an alias stands for the port, too
	}
	v.address = strings.ToLower(v.address)
	for i, line := range cfg.HostKeys {
		if strings.HasPrefix(line, "ssh-dss ") { // the library cannot read it
			continue
		}
		key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
		if err != nil {
			return nil, fmt.Errorf("%s: pinned host key %d of the inventory: %w", cfg.Name, i+1, err)
		}
		v.pinned = append(v.pinned, key)
	}
	if len(v.pinned) > 0 {
		return v, nil
	}
	if len(cfg.HostKeys) > 0 {
		return nil, fmt.Errorf("%s: the inventory pins only a DSA host key, which cannot be verified; pin another key of the host", cfg.Name)
	}
	cb, err := KnownHosts(cfg.KnownHosts...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.Name, err)
	}
	v.callback, v.files = cb, cfg.KnownHosts
	if former := (verifier{address: cfg.former, callback: cb}); cfg.former != "" && len(former.records()) > 0 {
		v.address = cfg.former
	}
	return v, nil
}

// check is the ssh.HostKeyCallback; its error is a *HostKeyError.
func (v *verifier) check(_ string, remote net.Addr, key ssh.PublicKey) error {
	if len(v.pinned) > 0 {
		if slices.ContainsFunc(v.pinned, func(p ssh.PublicKey) bool { return bytes.Equal(p.Marshal(), key.Marshal()) }) {
			return nil
		}
		e := v.keyError(key)
		for _, p := range v.pinned {
			e.Known = append(e.Known, host.KnownKey{Type: p.Type(), Fingerprint: ssh.FingerprintSHA256(p), Where: "inventory"})
		}
		return e
	}
	err := v.callback(v.address, remote, key)
	if cert, ok := key.(*ssh.Certificate); ok && err != nil && cert.Key != nil {
		// The certificate is not trusted, but its plain key may be known.
		key = cert.Key
		err = v.callback(v.address, remote, key)
	}
	var unknown *knownhosts.KeyError
	var revoked *knownhosts.RevokedError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &revoked):
		e := v.keyError(key)
		e.Revoked, e.Known = true, knownKeys([]knownhosts.KnownKey{revoked.Revoked})
		return e
	case errors.As(err, &unknown):
		e := v.keyError(key)
		if e.Known = knownKeys(unknown.Want); len(e.Known) == 0 {
			e.Elsewhere = v.whereElse(key)
		}
		return e
	default:
		return fmt.Errorf("%s: host key of %s: %w", v.host, v.address, err)
	}
}

func (v *verifier) keyError(key ssh.PublicKey) *host.HostKeyError {
	return &host.HostKeyError{
		Host: v.host, Address: v.address, Type: key.Type(),
		Fingerprint: ssh.FingerprintSHA256(key),
		Line:        knownhosts.Line([]string{v.address}, key),
	}
}

func knownKeys(want []knownhosts.KnownKey) []host.KnownKey {
	var out []host.KnownKey
	for _, k := range want {
		out = append(out, host.KnownKey{
			Type: k.Key.Type(), Fingerprint: ssh.FingerprintSHA256(k.Key),
			Where: fmt.Sprintf("%s:%d", k.Filename, k.Line),
		})
	}
	return out
}

// algorithms returns the algorithms of the host's known keys, so that the host presents a
// key that we can compare. An unknown host gets the defaults.
func (v *verifier) algorithms() []string {
	if v.any {
		return defaultAlgorithms
	}
	keys := v.pinned
	if len(keys) == 0 {
		keys = v.recorded()
	}
	var algos []string
	for _, k := range keys {
		for _, a := range algorithmsOf(k.Type()) {
			if !slices.Contains(algos, a) {
				algos = append(algos, a)
			}
		}
	}
	if len(v.pinned) == 0 && len(keys) > 0 {
		// knownhosts does not say whether a line is a certificate authority, so offer certificates first.
		return append(slices.Clone(certAlgorithms), algos...)
	}
	if len(algos) == 0 {
		return defaultAlgorithms
	}
	return algos
}

// recorded are the keys on record for the host.
func (v *verifier) recorded() []ssh.PublicKey {
	var keys []ssh.PublicKey
	for _, k := range v.records() {
		keys = append(keys, k.Key)
	}
	return keys
}

// records lists the host's known_hosts entries. It checks a random key, because the
// library lists them only in its error.
func (v *verifier) records() []knownhosts.KnownKey {
	pub, _, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil
	}
	probe, err := ssh.NewPublicKey(pub)
	if err != nil {
		return nil
	}
	var e *knownhosts.KeyError
	if !errors.As(v.callback(v.address, &net.TCPAddr{}, probe), &e) {
		return nil
	}
	return e.Want
}

func algorithmsOf(keyType string) []string {
	if keyType == ssh.KeyAlgoRSA {
		return []string{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256}
	}
	return []string{keyType}
}

var certAlgorithms = []string{
	ssh.CertAlgoED25519v01, ssh.CertAlgoECDSA256v01, ssh.CertAlgoECDSA384v01, ssh.CertAlgoECDSA521v01,
	ssh.CertAlgoRSASHA512v01, ssh.CertAlgoRSASHA256v01,
}

// defaultAlgorithms starts with the key types whose fingerprints people usually compare.
var defaultAlgorithms = []string{
	ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521,
	ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256,
}
