package sshconn

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/remote/sshconfig"
)

// KnownHosts reads files in ssh's known_hosts format; missing files count as empty. The
// callback expects lower-case host names.
func KnownHosts(files ...string) (ssh.HostKeyCallback, error) {
	var readable, renamed []string
	for _, f := range files {
		name, err := plainKnownHosts(f)
		if errors.Is(err, fs.ErrNotExist) && name == f {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("known hosts: %w", err)
		}
		if readable = append(readable, name); name != f {
			defer os.Remove(name)
			renamed = append(renamed, name, f)
		}
	}
	original := strings.NewReplacer(renamed...).Replace
	known, err := knownhosts.New(readable...)
	if err != nil {
		return nil, fmt.Errorf("known hosts: %s", original(err.Error()))
	}
	return func(address string, remote net.Addr, key ssh.PublicKey) error {
		err := known(address, remote, withName(key, address))
		if unknown, ok := errors.AsType[*knownhosts.KeyError](err); ok {
			for i, k := range unknown.Want {
				unknown.Want[i].Filename = original(k.Filename)
			}
		} else if revoked, ok := errors.AsType[*knownhosts.RevokedError](err); ok {
			revoked.Revoked.Filename = original(revoked.Revoked.Filename)
		}
		return err
	}, nil
}

// hostNames is the start of a line of known_hosts, unless it is hashed or a comment.
var hostNames = regexp.MustCompile(`(?m)^[ \t]*(@\S+[ \t]+)?[^\s|#@]\S*`)

// dsaEntry is the start of a line whose type of key the library cannot read.
var dsaEntry = regexp.MustCompile(`(?m)^[ \t]*(@\S+[ \t]+)?\S+[ \t]+ssh-dss\b`)

// plainKnownHosts returns the file's name, or that of a normalised temporary copy if the
// library would misread it. The library reads only files and, unlike ssh, is
// case-sensitive.
func plainKnownHosts(file string) (string, error) {
	raw, err := usertext.ConfigLimit.ReadFile(file)
	if err != nil {
		return file, err
	}
	text, err := sshconfig.PlainText(file, raw)
	if err != nil {
		return file, err
	}
	text = hostNames.ReplaceAllFunc(text, bytes.ToLower)
	text = dsaEntry.ReplaceAll(text, []byte("#$0"))
	if err := refuseDamage(file, text); err != nil {
		return file, err
	}
	info, err := os.Stat(file) // the library opens the file again, and a pipe can be read only once
	if err != nil || info.Mode()&fs.ModeNamedPipe == 0 && bytes.Equal(bytes.ReplaceAll(raw, []byte("\r\n"), []byte("\n")), text) {
		return file, err
	}
	plain, err := os.CreateTemp("", "ha-install-*.known_hosts")
	if err != nil {
		return "", fmt.Errorf("convert %s: %w", file, err)
	}
	_, err = plain.Write(text)
	if err = errors.Join(err, plain.Close()); err != nil {
		return "", errors.Join(err, os.Remove(plain.Name()))
	}
	return plain.Name(), nil
}

// refuseDamage names the first line that is no entry. The library would skip it, even if
// it revokes a key.
func refuseDamage(file string, text []byte) error {
	for i, line := range bytes.Split(text, []byte("\n")) {
		if line = bytes.TrimSpace(line); len(line) == 0 || line[0] == '#' {
			continue
		}
		marker, _, _, _, _, err := ssh.ParseKnownHosts(line)
		if err != nil || !slices.Contains([]string{"", "cert-authority", "revoked"}, marker) {
			return fmt.Errorf("%s:%d: not an entry; it may be wrapped, or joined to the next by a missing line break; fix it, or remove that line", file, i+1)
		}
	}
	return nil
}

// withName makes a host certificate without names valid for one host. OpenSSH before 10.3
// accepts it wherever its authority is trusted, and the library nowhere. The library still
// checks the authority, revocations, the dates and the signature.
func withName(key ssh.PublicKey, address string) ssh.PublicKey {
	cert, ok := key.(*ssh.Certificate)
	if !ok || len(cert.ValidPrincipals) > 0 {
		return key
	}
	unsigned, named := *cert, *cert
	unsigned.Signature = nil
	signed := unsigned.Marshal()
	name, _, _ := net.SplitHostPort(address) // the library reports a bad address
	named.ValidPrincipals = []string{name}
	named.SignatureKey = authorityOf{cert.SignatureKey, signed[:len(signed)-4]} // without the empty signature's length
	return &named
}

// authorityOf is the key that has signed a certificate, with the bytes that it has signed.
type authorityOf struct {
	ssh.PublicKey
	signed []byte
}

// Verify ignores the bytes of the certificate's copy, which has a name.
func (a authorityOf) Verify(_ []byte, signature *ssh.Signature) error {
	return a.PublicKey.Verify(a.signed, signature)
}
