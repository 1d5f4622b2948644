package sshconn

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/ha-install/ha-install/provision/remote/sshconfig"
)

// Credentials holds the credentials that let another machine log in to a host.
type Credentials struct {
	Identities [][]byte // private keys
	KnownHosts []byte   // lines of known_hosts for this one host
}

// ExportCredentials exports the private keys and host keys of a login. It fails if the login needs an
// agent, a bastion or a passphrase, or if the host key is unknown.
func ExportCredentials(cfg Config) (Credentials, error) {
	var p Credentials
	cfg = cfg.WithDefaults()
	if cfg.Bastion != nil {
		return p, fmt.Errorf("it is reached through %s, which only this machine can use", cfg.Bastion.Name)
	}
	for _, f := range cfg.IdentityFiles {
		raw, err := readKey(f.Path)
		if errors.Is(err, fs.ErrNotExist) && !f.Required {
			continue
		}
		if err != nil {
			return p, fmt.Errorf("identity file: %w", err)
		}
		switch _, err := parsePrivate(raw); {
		case errors.As(err, new(*ssh.PassphraseMissingError)):
			return p, fmt.Errorf("identity file: %s has a passphrase, so it cannot be used unattended", f.Path)
		case err != nil:
			return p, fmt.Errorf("identity file: %s is not a private key: %w", f.Path, err)
		}
		p.Identities = append(p.Identities, raw)
	}
	if len(p.Identities) == 0 {
		return p, errors.New("no identity file holds a private key for it")
	}
	lines, err := knownLines(cfg)
	if err == nil && len(lines) == 0 {
		err = fmt.Errorf("the host key of %s is not known here", cfg.Address)
	}
	p.KnownHosts = lines
	return p, err
}

// knownLines returns known_hosts lines for the host's keys and for all revoked keys. They
// use the dialled address instead of an alias or hash.
func knownLines(cfg Config) ([]byte, error) {
	v, err := newVerifier(cfg)
	if err != nil {
		return nil, err
	}
	name := knownhosts.Normalize(fmt.Sprintf("[%s]:%d", strings.Trim(cfg.Address, "[]"), cfg.Port))
	var lines []string
	add := func(marker, hosts string, key ssh.PublicKey) {
		line := hosts + " " + strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
		if marker != "" {
			line = "@" + marker + " " + line
		}
		if line += "\n"; !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	if len(v.pinned) > 0 {
		for _, key := range v.pinned {
			add("", name, key)
		}
		return []byte(strings.Join(lines, "")), nil
	}
	known := map[string]bool{} // "file:line"
	for _, k := range v.records() {
		known[fmt.Sprintf("%s:%d", k.Filename, k.Line)] = true
	}
	if len(known) == 0 {
		return nil, nil
	}
	for _, file := range cfg.KnownHosts {
		raw, err := sshconfig.ReadText(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for i, line := range bytes.Split(raw, []byte("\n")) {
			marker, _, key, _, _, err := ssh.ParseKnownHosts(append(line, '\n'))
			switch {
			case err != nil: // a comment or a blank line
			case marker == "revoked":
				add(marker, "*", key)
			case known[fmt.Sprintf("%s:%d", file, i+1)]:
				add(marker, name, key)
			}
		}
	}
	return []byte(strings.Join(lines, "")), nil
}
