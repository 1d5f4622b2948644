package sshconn

import (
	"cmp"
	"errors"
	"regexp"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/remote/sshconfig"
)

var indentation = regexp.MustCompile(`(?m)^[ \t]+`)

// readKey reads a key file, also one that was pasted or saved on Windows.
func readKey(path string) ([]byte, error) {
	raw, err := usertext.KeyLimit.ReadFile(path)
	if err = cmp.Or(err, usertext.RefuseSOPS(path, raw)); err != nil {
		return nil, err
	}
	text, err := sshconfig.PlainText(path, raw)
	return indentation.ReplaceAll(text, nil), err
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
