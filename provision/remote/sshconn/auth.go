package sshconn

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"github.com/ha-install/ha-install/provision/base/advice"
)

// identities are the keys to offer to a host, in order, and the keys that were skipped. An
// AuthError lists both.
type identities struct {
	keys         []offer
	certificates []string // files; each is offered before its key
	skipped      []string
	close        func()
}

// offer is a key, and its name in errors.
type offer struct {
	signer ssh.Signer
	name   string
}

func (o offer) fingerprint() string { return ssh.FingerprintSHA256(o.signer.PublicKey()) }

// loadIdentities gathers keys: identity files first (through the
// agent where it holds the same key), then the agent's others.
func loadIdentities(cfg Config) (*identities, error) {
	ids := &identities{close: func() {}, certificates: slices.Clone(cfg.Certificates)}
	held, err := ids.openAgent(cfg)
	if err != nil {
		return nil, err
	}
	for _, f := range cfg.IdentityFiles {
		ids.certificates = append(ids.certificates, f.Path+"-cert.pub")
		if err := ids.addFile(f, &held); err != nil {
			ids.close()
			return nil, fmt.Errorf("%s: identity file: %w", cfg.Name, err)
		}
	}
	if !cfg.IdentitiesOnly {
		for _, s := range held {
			ids.add(s, "agent key "+ssh.FingerprintSHA256(s.PublicKey()))
		}
	}
	return ids, nil
}

// openAgent lists the agent's keys. An unreachable agent is not fatal: the identity files
// may be enough.
func (ids *identities) openAgent(cfg Config) ([]ssh.Signer, error) {
	if cfg.AgentSocket == "" {
		return nil, nil
	}
	conn, err := net.Dial("unix", cfg.AgentSocket)
	if err != nil {
		ids.skipped = append(ids.skipped, fmt.Sprintf("the agent (%v)", err))
		return nil, nil
	}
	signers, err := agent.NewClient(conn).Signers()
	if err != nil {
		conn.Close()
		ids.skipped = append(ids.skipped, fmt.Sprintf("the agent (%v)", err))
		return nil, nil
	}
	ids.close = func() { conn.Close() }
	return signers, nil
}

func (ids *identities) addFile(f Identity, held *[]ssh.Signer) error {
	raw, err := readKey(f.Path)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return ids.addPublic(f, held, err)
		}
		if f.Required {
			return err
		}
		ids.skipped = append(ids.skipped, err.Error())
		return nil
	}
	if pub := ReadPublic(f.Path); pub != nil { // the file is a public key; the agent has the private one
		if s := take(held, pub); s != nil {
			ids.add(s, f.Path+" (agent)")
			return nil
		}
		ids.skipped = append(ids.skipped, f.Path+" (a public key, which the agent does not hold)")
		return nil
	}
	signer, err := parsePrivate(raw)
	var locked *ssh.PassphraseMissingError
	switch {
	case errors.As(err, &locked):
		pub := locked.PublicKey
		if pub == nil {
			pub = ReadPublic(f.Path + ".pub")
		}
		if s := take(held, pub); s != nil {
			ids.add(s, f.Path+" (agent)")
			return nil
		}
		ids.skipped = append(ids.skipped, fmt.Sprintf("%s (it has a passphrase: add it to the agent with `%s`)", f.Path, advice.New("ssh-add %s", f.Path)))
		return nil
	case err != nil && f.Required:
		return fmt.Errorf("%s: %w", f.Path, err)
	case err != nil:
		ids.skipped = append(ids.skipped, fmt.Sprintf("%s (%v)", f.Path, err))
		return nil
	}
	take(held, signer.PublicKey())
	ids.add(signer, f.Path)
	return nil
}

// addPublic handles a key that only the agent holds: "id" is missing, but "id.pub" exists.
func (ids *identities) addPublic(f Identity, held *[]ssh.Signer, missing error) error {
	pub := ReadPublic(f.Path + ".pub")
	if s := take(held, pub); s != nil {
		ids.add(s, f.Path+" (agent)")
		return nil
	}
	if f.Required {
		return missing
	}
	return nil
}

// add offers a key after its certificates, and nothing twice: sshd counts every offer.
func (ids *identities) add(s ssh.Signer, name string) {
	var offers []offer
	for _, file := range ids.certificates {
		if cert, ok := ReadPublic(file).(*ssh.Certificate); ok {
			if certified, err := ssh.NewCertSigner(cert, s); err == nil { // fails for another key's certificate
				offers = append(offers, offer{certified, file})
			}
		}
	}
	for _, o := range append(offers, offer{s, name}) {
		if !slices.ContainsFunc(ids.keys, func(k offer) bool { return k.fingerprint() == o.fingerprint() }) {
			ids.keys = append(ids.keys, o)
		}
	}
}

// take removes the agent's signer for a key from held and returns it.
func take(held *[]ssh.Signer, pub ssh.PublicKey) ssh.Signer {
	if pub == nil {
		return nil
	}
	i := slices.IndexFunc(*held, func(s ssh.Signer) bool {
		return bytes.Equal(s.PublicKey().Marshal(), pub.Marshal())
	})
	if i < 0 {
		return nil
	}
	s := (*held)[i]
	*held = slices.Delete(*held, i, i+1)
	return s
}

// ReadPublic reads a public key file. It returns nil if the file is missing or invalid.
func ReadPublic(path string) ssh.PublicKey {
	raw, err := readKey(path)
	if err != nil {
		return nil
	}
	pub, _, _, _, err := ssh.ParseAuthorizedKey(raw)
	if err != nil {
		return nil
	}
	return pub
}
