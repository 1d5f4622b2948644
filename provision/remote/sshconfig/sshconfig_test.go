package sshconfig

import (
	"context"
	"errors"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// included are the files that a configuration may include, below DIR.
var included = map[string]string{
	"d/10.conf":   "Host a\n Port 10\nHost nobody\n",
	"d/20.conf":   "User twenty\nPort 20\n",
	"d/.old.conf": "Port 666\n",
	"nested":      "Include DIR/d/2*.conf\nHostKeyAlias nested\n",
	"redhat":      "Match final all\n Include DIR/policy\n GSSAPIAuthentication yes\n",
	"policy":      "Ciphers aes256-ctr\nConnectTimeout 7\n",
}

// source has the text as its only file, for ssh and the parser alike.
func source(t *testing.T, text string) Source {
	t.Helper()
	dir := t.TempDir()
	write(t, dir+"/config", strings.ReplaceAll(text, "DIR", dir))
	for name, text := range included {
		write(t, filepath.Join(dir, name), strings.ReplaceAll(text, "DIR", dir))
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	return Source{Home: me.HomeDir, UserFile: dir + "/config", SSH: []string{"ssh", "-F", dir + "/config"}}
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func withAndWithoutSSH(s Source) []Source {
	without := s
	without.SSH = nil
	return []Source{s, without}
}

var configurations = map[string]string{
	"empty":                "",
	"the first value wins": "Host a\n Port 1\n Port 2\nHost *\n Port 3\n User all",
	"patterns":             "Host ? !b\n Port 1\nHost *.Example 192.0.2.*\n Port 2\nHost !a\n User never",
	"Host and case":        "Host cp-1.example\n Port 1\nHost A\n Port 2",
	"Host and commas":      "Host a,b\n Port 1",
	"spelling":             "hOST=a\n\tPORT = 1\n  user=\"x\" # why\n# Port 2\nHost b # a\n HostKeyAlias 'Q'",
	"CRLF":                 "Host a\r\n Port 1\r\n IdentityFile /k\r\n",
	"HostName":             "Host a b\n HostName %h.Internal\nHost a.internal\n Port 1",
	"Fedora":               "Host a\n HostName real\nHost real\n Port 1\nHost *\nInclude DIR/redhat",
	"final out of reach":   "Host a\n HostName real\nHost real\n Port 1\nHost nobody\nInclude DIR/redhat",
	"final comes last":     "Match final host a\n Port 1\n User late\n HostName ignored\nHost *\n Port 2",
	"canonical":            "Match canonical all\n Port 1",
	"canonical and final":  "Match canonical host b\n Port 1\nMatch final all\n Port 2",
	"Match all":            "Host b\n Port 1\nMatch all\n Port 2",
	"Match host":           "Match host a,b,cp-?.EXAMPLE\n Port 1",
	"Match host is real":   "Host a\n HostName b\nMatch host b\n Port 1\nMatch host a\n User never",
	"Match negated":        "Match !host a\n Port 1\nMatch host *,!b\n User x",
	"Match with equals":    "Match host=a\n Port 1",
	"originalhost":         "HostName real\nMatch originalhost a,b host real\n Port 1",
	"Match user":           "Host a\n User x\nMatch user x,ops\n IdentityFile /k",
	"localuser":            "Match localuser nobody-here\n Port 1\nMatch localuser * host b\n Port 2",
	"exec":                 "Match exec \"test %h = a\"\n Port 1\nMatch !exec false host b\n Port 2",
	"exec tokens":          "HostName real\nMatch exec \"test %n-%h-%p-%r = a-real-2200-ops\"\n HostKeyAlias yes",
	"Include":              "Include DIR/d/*.conf DIR/none\nHostKeyAlias after",
	"Include in a block":   "Host b\n Include DIR/d/10.conf DIR/nested\n IdentitiesOnly yes",
	"identities":           "Host a\n IdentityFile ~/%r\n IdentitiesOnly true\nHost *\n IdentityFile \"/a b\"\n IdentityFile /c\\ d\nMatch final all",
	"no identity":          "IdentityFile none",
	"one default identity": "IdentityFile ~/.ssh/id_rsa\nCertificateFile /%h\nCertificateFile /c",
	"tokens":               "Host a\n HostName real\n HostKeyAlias Al\nHost *\n UserKnownHostsFile %d/%h-%n-%p-%r-%u-%i-%l-%L-%k-%C-%%",
	"known hosts":          "UserKnownHostsFile \"~/with blank/kh\" ${PLACE}/kh\nGlobalKnownHostsFile /g1 ~/g2",
	"no known hosts":       "UserKnownHostsFile none\nGlobalKnownHostsFile none",
	"agents":               "Host a\n IdentityAgent none\nHost b\n IdentityAgent $PLACE\nHost 1*\n IdentityAgent ${PLACE}/%h\nHost *\n IdentityAgent \"~/a b\"",
	"timeouts":             "Host a\n ConnectTimeout 1m30\nHost b\n ConnectTimeout 2M\nHost *\n ConnectTimeout 5",
	"jumps":                "Host a\n ProxyJump x,me@y:2,[2001:db8::1]:3\nHost b\n ProxyJump none\nHost *\n ProxyJump %r@gate-%h",
	"a command that jumps": "Host a\n ProxyCommand ssh -q -W %h:%p -p 2222 u@gate\nHost b\n ProxyCommand ssh -i key -W %h:%p gate",
	"jump or command":      "Host a\n ProxyCommand nc %h %p\nHost b\n ProxyCommand none\nHost *\n ProxyJump x\n ProxyCommand nc",
}

func TestTheParserAgreesWithSSH(t *testing.T) {
	t.Setenv("PLACE", "/place")
	t.Setenv("SSH_AUTH_SOCK", "/agent")
	t.Setenv("SHELL", "/bin/sh")
	for name, text := range configurations {
		s := source(t, text+"\nHost *\nGlobalKnownHostsFile /global") // the default depends on the build
		for _, target := range []Target{{Host: "a"}, {Host: "b"}, {Host: "a", User: "ops", Port: 2200}, {Host: "CP-1.Example"}, {Host: "192.0.2.1"}} {
			asked, errSSH := s.ask(t.Context(), target)
			parsed, err := s.parse(t.Context(), target)
			if err := errors.Join(errSSH, err); err != nil {
				t.Errorf("%s, %+v: %v", name, target, err)
			} else if d := cmp.Diff(s.settings(target, asked), s.settings(target, parsed)); d != "" {
				t.Errorf("%s, %+v (-ssh +parser):\n%s", name, target, d)
			}
		}
	}
}

func TestSSHIsTheJudge(t *testing.T) {
	s := source(t, "Port 1")
	s.SSH = append(s.SSH, "-o", "Port=2")
	if got, err := s.Resolve(t.Context(), Target{Host: "a"}); err != nil || got.Port != 2 {
		t.Errorf("%+v, %v", got, err)
	}
	if ForHome(s.Home).SSH == nil || ForHome(t.TempDir()).SSH != nil {
		t.Error("ssh should be asked about the account's home, and about no other")
	}
	t.Setenv("PATH", t.TempDir())
	if ForHome(s.Home).SSH != nil {
		t.Error("found an ssh where there is none")
	}
}

func TestTheDefaultUserIsOursUnlessALineNamesOne(t *testing.T) {
	for _, s := range withAndWithoutSSH(source(t, "IdentityFile /%r\nHost me\n User "+localUser()+"\nHost other\n User other")) {
		for host, want := range map[string]string{"me": localUser(), "other": "other", "a": "fallback"} {
			got, err := s.Resolve(t.Context(), Target{Host: host, DefaultUser: "fallback"})
			if err != nil || got.User != want || got.IdentityFiles[0] != "/"+want {
				t.Errorf("%v, %s: %+v, %v", s.SSH, host, got, err)
			}
		}
	}
}

func TestRelativeIncludesStartAtTheirOwnDirectory(t *testing.T) {
	s := ForHome(t.TempDir())
	s.SystemFile = s.Home + "/etc/ssh_config"
	write(t, s.UserFile, "Include more")
	write(t, s.Home+"/.ssh/more", "Port 1")
	write(t, s.SystemFile, "Include more")
	write(t, s.Home+"/etc/more", "Port 2\nUser system")
	if got, err := s.Resolve(t.Context(), Target{Host: "a"}); err != nil || got.Port != 1 || got.User != "system" {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestFilesThatSSHRejectsAreReadAsMeant(t *testing.T) {
	const text = "Host b\r\n Port 2\r\nHost a\r\n Port 1"
	wide := strings.Join(strings.Split(text, ""), "\x00")
	for _, saved := range []string{"\ufeff" + text, "\xff\xfe" + wide + "\x00", "\xfe\xff\x00" + wide, strings.ReplaceAll(text, " ", "\u00a0"), "UseKeychain yes\n" + text} {
		for _, s := range withAndWithoutSSH(source(t, saved)) {
			if got, err := s.Resolve(t.Context(), Target{Host: "a"}); err != nil || got.Port != 1 {
				t.Errorf("%v, %q: port %d, %v", s.SSH, saved, got.Port, err)
			}
		}
	}
}

func TestAllErrorsComeWithTheirLines(t *testing.T) {
	for text, wants := range map[string][]string{
		"Port 99999\nUser \"x\nMatch moon full\nMatch host": {"config:1: invalid Port", "config:2: a quote", "config:3: cannot evaluate `Match moon`", "config:4: `Match host` has no"},
		"Include DIR/config": {"config:1: too many levels"},
	} {
		for _, s := range withAndWithoutSSH(source(t, text)) {
			_, err := s.Resolve(t.Context(), Target{Host: "a"})
			for _, want := range wants {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("%v: want %q", err, want)
				}
			}
		}
	}
}

func TestNamesDoNotBecomeShellCommands(t *testing.T) {
	_, err := source(t, `Match exec "test %r"`).parse(t.Context(), Target{Host: "a", User: "x;true"})
	if err == nil || !strings.Contains(err.Error(), "did not run") {
		t.Error(err)
	}
}

func TestAHangingMatchExecIsNamed(t *testing.T) {
	for _, s := range withAndWithoutSSH(source(t, `Match exec "while test -d DIR; do sleep 0.1; done"`)) {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		_, err := s.Resolve(ctx, Target{Host: "a"})
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "Match exec") {
			t.Error(err)
		}
	}
}
