package sshhost

import (
	"errors"
	"os"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

func readString(t *testing.T, name string) string { return string(must[[]byte](t)(os.ReadFile(name))) }

func TestKeyFilesAsEditorsSaveThem(t *testing.T) {
	crlf := strings.NewReplacer("\n", "\r\n").Replace
	for name, save := range map[string]func(string) string{
		"byte order mark":  func(s string) string { return "\ufeff" + s },
		"CRLF":             crlf,
		"no final newline": strings.TrimSpace,
		"all three":        func(s string) string { return "\ufeff" + strings.TrimSpace(crlf(s)) },
		"UTF-16":           func(s string) string { return "\xff\xfe" + strings.Join(strings.Split(crlf(s), ""), "\x00") + "\x00" },
		"pasted":           func(s string) string { return "  " + strings.ReplaceAll(s, "\n", " \n  ") },
	} {
		t.Run(name, func(t *testing.T) {
			s := sshd.New(t, sshd.Options{})
			cfg := configFor(t, s, "root")
			known, other := cfg.KnownHosts[0], s.KnownHosts(t, sshd.NewKey(t).PublicKey())
			before := must[sshconn.Credentials](t)(sshconn.ExportCredentials(cfg))
			write(t, s.KeyFile, save(readString(t, s.KeyFile)))
			write(t, known, save(readString(t, known)))
			if err := logIn(t, cfg); err != nil {
				t.Fatal(err)
			}
			after := must[sshconn.Credentials](t)(sshconn.ExportCredentials(cfg))
			if _, err := ssh.ParsePrivateKey(after.Identities[0]); err != nil || string(after.KnownHosts) != string(before.KnownHosts) {
				t.Errorf("exported %q, %v", after.KnownHosts, err)
			}
			write(t, known, save("# comment\n"+readString(t, other)))
			var key *host.HostKeyError
			if err := logIn(t, cfg); !errors.As(err, &key) || !key.Changed() || key.Known[0].Where != known+":2" {
				t.Errorf("with another host key: %v", err)
			}
		})
	}
}

func TestKeyFilesThatAreBroken(t *testing.T) {
	s := sshd.New(t, sshd.Options{})
	cfg := configFor(t, s, "root")
	key := readString(t, s.KeyFile)
	for want, text := range map[string]string{
		"empty": "\n", "PuTTY": "PuTTY-User-Key-File-3: ssh-ed25519\n", "no -----BEGIN": key[10:], "cut off": key[:200],
		"line breaks": strings.ReplaceAll(key, "\n", " "), "damaged": key[:100] + "…" + key[100:],
	} {
		write(t, s.KeyFile, text)
		if err := logIn(t, cfg); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), s.KeyFile) || strings.Contains(err.Error(), key[40:60]) {
			t.Errorf("%s: %v", want, err)
		}
	}
	known := cfg.KnownHosts[0]
	write(t, known, "\ufeff"+strings.Repeat(strings.TrimSpace(readString(t, known)), 2))
	if _, err := sshconn.KnownHosts(known); err == nil || !strings.Contains(err.Error(), known+":1") || !strings.Contains(err.Error(), "missing line break") {
		t.Errorf("an entry appended to a file without a final newline: %v", err)
	}
}

func TestKeyFilesNameHostsInAnyCase(t *testing.T) {
	cfg := configFor(t, sshd.New(t, sshd.Options{}), "root")
	_, key, _ := strings.Cut(readString(t, cfg.KnownHosts[0]), " ")
	write(t, cfg.KnownHosts[0], "CP-One "+key)
	for _, cfg.HostKeyAlias = range []string{"cp-one", "CP-One"} {
		if err := logIn(t, cfg); err != nil {
			t.Error(err)
		}
	}
}
