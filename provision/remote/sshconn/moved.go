package sshconn

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/remote/sshconfig"
)

type formerKey struct{}

// WithFormerAddresses makes ConfigFor verify a host that has moved against the known_hosts entries of the
// address that it has in former.
func WithFormerAddresses(ctx context.Context, former *inventory.Cluster) context.Context {
	return context.WithValue(ctx, formerKey{}, former)
}

// formerAddress returns "" for a host that has not moved, or whose key does not depend on its address.
func (s *settings) formerAddress(ctx context.Context, now Config) (string, error) {
	former, _ := ctx.Value(formerKey{}).(*inventory.Cluster)
	if former == nil || now.HostKeyAlias != "" || len(now.HostKeys) > 0 {
		return "", nil
	}
	h, listed := former.HostByName(now.Name)
	if !listed {
		return "", nil
	}
	in := former.EffectiveSSH(h)
	was, err := s.config(ctx, h.Name, target{address: h.Address, port: in.Port, user: in.User}, "root", route{given: true})
	if address := was.WithDefaults().HostPort(); err == nil && address != now.WithDefaults().HostPort() {
		return strings.ToLower(address), nil
	}
	return "", err
}

// RememberMoved copies the entries of a moved host's former address for its new one, into the file that has
// them. It returns that file, or "" if there was nothing to add.
func RememberMoved(cfg Config) (string, error) {
	cfg = cfg.WithDefaults()
	v, err := newVerifier(cfg)
	if err != nil || cfg.former == "" || v.address != cfg.former {
		return "", err
	}
	lines, err := knownLines(cfg)
	if err != nil {
		return "", err
	}
	file := v.records()[0].Filename
	content, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	if usertext.IsUTF16(content) {
		return "", fmt.Errorf("%s is saved as UTF-16; add to it:\n%s", file, lines)
	}
	var missing []byte
	for line := range bytes.Lines(lines) {
		if !bytes.HasPrefix(line, []byte("@revoked")) && !bytes.Contains(append([]byte("\n"), content...), append([]byte("\n"), line...)) {
			missing = append(missing, line...)
		}
	}
	if missing == nil {
		return "", nil
	}
	if !bytes.HasSuffix(content, []byte("\n")) {
		missing = append([]byte("\n"), missing...)
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND, 0) // as ssh does: others may add lines meanwhile
	if err != nil {
		return "", fmt.Errorf("%w; add to it:\n%s", err, lines)
	}
	_, err = f.Write(missing)
	return file, errors.Join(err, f.Close())
}

// whereElse returns the first "file:line" that has a key, or "".
func (v *verifier) whereElse(key ssh.PublicKey) string {
	for _, file := range v.files {
		content, _ := sshconfig.ReadText(file) // a missing file has none
		for i, line := range bytes.Split(content, []byte("\n")) {
			if marker, _, known, _, _, err := ssh.ParseKnownHosts(line); err == nil && marker == "" && bytes.Equal(known.Marshal(), key.Marshal()) {
				return fmt.Sprintf("%s:%d", file, i+1)
			}
		}
	}
	return ""
}
