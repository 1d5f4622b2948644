package sshconn

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"regexp"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/sshconfig"
)

var indentation = regexp.MustCompile(`(?m)^[ \t]+`)

// readKey reads a key file, also one that was pasted or saved on Windows.
func readKey(path string) ([]byte, error) {
	raw, err := usertext.KeyLimit.ReadFile(path)
	return indentation.ReplaceAll(sshconfig.PlainText(raw), nil), cmp.Or(err, usertext.RefuseSOPS(path, raw))
}

// parsePrivate is ssh.ParsePrivateKey with the causes behind its "no key found".
func parsePrivate(text []byte) (ssh.Signer, error) {
	signer, err := ssh.ParsePrivateKey(text)
	if err == nil || !strings.Contains(err.Error(), "no key found") {
		return signer, err
	}
	switch text := strings.TrimSpace(string(text)); {
	case text == "":
		return nil, errors.New("the file is empty")
	case strings.HasPrefix(text, "PuTTY-User-Key-File"):
		return nil, errors.New("the key is in PuTTY's format; convert it with `puttygen KEY.ppk -O private-openssh -o KEY`")
	case !strings.Contains(text, "-----BEGIN "):
		return nil, errors.New("the file has no -----BEGIN line; copy the whole private key again")
	case !strings.Contains(text, "-----END "):
		return nil, errors.New("the key is cut off before its -----END line; copy the whole file again")
	case !strings.Contains(text, "\n"):
		return nil, errors.New("the key has lost its line breaks; copy the file itself, not its text")
	}
	return nil, errors.New("the key's text is damaged; copy the file again")
}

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
		return nil, fmt.Errorf("known hosts: %s; the entry may be wrapped, or joined to the next by a missing line break; fix it, or remove that line", original(err.Error()))
	}
	return func(address string, remote net.Addr, key ssh.PublicKey) error {
		err := known(address, remote, key)
		var unknown *knownhosts.KeyError
		var revoked *knownhosts.RevokedError
		if errors.As(err, &unknown) {
			for i, k := range unknown.Want {
				unknown.Want[i].Filename = original(k.Filename)
			}
		} else if errors.As(err, &revoked) {
			revoked.Revoked.Filename = original(revoked.Revoked.Filename)
		}
		return err
	}, nil
}

// hostNames is the start of a line of known_hosts, unless it is hashed or a comment.
var hostNames = regexp.MustCompile(`(?m)^[ \t]*(@\S+[ \t]+)?[^\s|#@]\S*`)

// plainKnownHosts returns the file's name, or that of a normalised temporary copy if the
// library would misread it. The library reads only files and, unlike ssh, is
// case-sensitive.
func plainKnownHosts(file string) (string, error) {
	raw, err := usertext.ConfigLimit.ReadFile(file)
	if err != nil {
		return file, err
	}
	text := hostNames.ReplaceAllFunc(sshconfig.PlainText(raw), bytes.ToLower)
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
