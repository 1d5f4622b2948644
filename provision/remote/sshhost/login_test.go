package sshhost

import (
	"crypto/ed25519"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

// behindOtherKeys moves the configuration's key into an agent, after so many wrong ones.
func behindOtherKeys(t *testing.T, cfg sshconn.Config, wrong int) sshconn.Config {
	t.Helper()
	ring := agent.NewKeyring()
	for range wrong {
		_, key, err := ed25519.GenerateKey(nil)
		if err := errors.Join(err, ring.Add(agent.AddedKey{PrivateKey: key})); err != nil {
			t.Fatal(err)
		}
	}
	key, err := ssh.ParseRawPrivateKey(must[[]byte](t)(os.ReadFile(cfg.IdentityFiles[0].Path)))
	if err := errors.Join(err, ring.Add(agent.AddedKey{PrivateKey: key})); err != nil {
		t.Fatal(err)
	}
	cfg.IdentityFiles = nil
	cfg.AgentSocket = serve(t, "unix", t.TempDir()+"/a", func(c net.Conn) { _ = agent.ServeAgent(ring, c) }).String()
	return cfg
}

func serve(t *testing.T, network, address string, handle func(net.Conn)) net.Addr {
	t.Helper()
	l := must[net.Listener](t)(net.Listen(network, address))
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() { handle(c); c.Close() }()
		}
	}()
	return l.Addr()
}

func logIn(t *testing.T, cfg sshconn.Config) error {
	l, err := sshconn.Open(testContext(t), cfg)
	if err == nil {
		l.Shut(nil)
	}
	return err
}

// With a recent sshd, the repeats also show that we earn no penalty.
func TestOpenSSHAndAnAgentWithManyKeys(t *testing.T) {
	for _, wrong := range []int{5, 6, 17} {
		cfg := behindOtherKeys(t, startOpenSSH(t, sshd.Recent()), wrong)
		for i := range 4 {
			if err := logIn(t, cfg); err != nil {
				t.Fatalf("after %d wrong keys, login %d: %v", wrong, i+1, err)
			}
		}
	}
}

func TestTooManyKeysAreNamed(t *testing.T) {
	named := openSSH(t)
	cfg := behindOtherKeys(t, named, 20)
	var auth *host.AuthError
	if err := logIn(t, cfg); !errors.As(err, &auth) || len(auth.Tried) != 18 || !strings.Contains(err.Error(), "3 more were not tried") {
		t.Errorf("%v", err)
	}
	named = openSSH(t, "MaxAuthTries 1")
	cfg = behindOtherKeys(t, named, 20)
	cfg.IdentityFiles = []sshconn.Identity{{Path: named.IdentityFiles[0].Path + ".pub", Required: true}}
	if err := logIn(t, cfg); err != nil {
		t.Errorf("as the error advises: %v", err)
	}
}

func TestTheAcceptedKeyComesFirstNextTime(t *testing.T) {
	s := sshd.New(t, sshd.Options{})
	cfg := behindOtherKeys(t, configFor(t, s, "root"), 8)
	if err := errors.Join(logIn(t, cfg), logIn(t, cfg)); err != nil || s.Connections() != 3 {
		t.Errorf("%d connections, %v", s.Connections(), err)
	}
}

func TestPollsDoNotRepeatAFailedLogin(t *testing.T) {
	s := sshd.New(t, sshd.Options{})
	cfg := configFor(t, s, "root")
	cfg.IdentityFiles[0].Path = sshd.New(t, sshd.Options{}).KeyFile
	for range 5 {
		var auth *host.AuthError
		if err := logIn(t, cfg); !errors.As(err, &auth) || s.Connections() != 1 {
			t.Fatalf("%d connections, %v", s.Connections(), err)
		}
	}
	write(t, cfg.IdentityFiles[0].Path, string(must[[]byte](t)(os.ReadFile(s.KeyFile))))
	if err := logIn(t, cfg); err != nil {
		t.Errorf("another key is tried at once: %v", err)
	}
}

// penalizing is a server that penalizes our address, or is about to.
func penalizing(t *testing.T) sshconn.Config {
	binary := sshd.Recent()
	if binary == "" {
		t.Log("no OpenSSH 9.8 here (see test/deps.sh): replaying its answer")
		at := serve(t, "tcp", "127.0.0.1:0", func(c net.Conn) { _, _ = io.WriteString(c, "Not allowed at this time\r\n") })
		return sshconn.Config{Name: "cp-1", Address: "127.0.0.1", Port: at.(*net.TCPAddr).Port}
	}
	cfg := startOpenSSH(t, binary, "PerSourcePenalties authfail:300")
	wrong := cfg
	wrong.IdentityFiles = []sshconn.Identity{{Path: sshd.New(t, sshd.Options{}).KeyFile}}
	var auth *host.AuthError
	if err := logIn(t, wrong); !errors.As(err, &auth) {
		t.Fatal(err)
	}
	return cfg
}

func TestAPenaltyIsNamed(t *testing.T) {
	t.Parallel()
	cfg := penalizing(t)
	jump := configFor(t, sshd.New(t, sshd.Options{}), "jumper")
	for _, cfg.Bastion = range []*sshconn.Config{nil, &jump} {
		var err error // sshd books the penalty a moment after the failed login
		for end := time.Now().Add(20 * time.Second); !errors.Is(err, host.ErrPenalized) && time.Now().Before(end); {
			err = logIn(t, cfg)
		}
		var away *host.UnreachableError
		if !errors.As(err, &away) || !errors.Is(err, host.ErrPenalized) {
			t.Errorf("through a bastion %v: %v", cfg.Bastion != nil, err)
		}
	}
}

func TestHostsShareOneLoginAtTheirBastion(t *testing.T) {
	for _, rightKey := range []bool{true, false} {
		jump, s := sshd.New(t, sshd.Options{}), sshd.New(t, sshd.Options{Shims: sshd.Shims(t)})
		cfg, way := configFor(t, s, "root"), configFor(t, jump, "jumper")
		if cfg.Bastion = &way; !rightKey {
			way.IdentityFiles = cfg.IdentityFiles
		}
		hosts := make([]*SSH, 8)
		var all sync.WaitGroup
		for i := range hosts {
			all.Go(func() {
				var err error
				if hosts[i], err = Dial(testContext(t), cfg); (err == nil) != rightKey {
					t.Errorf("right key %v: %v", rightKey, err)
				}
			})
		}
		all.Wait()
		for _, h := range hosts {
			if h != nil { // it works although those before it are closed
				must[[]byte](t)(h.Query(testContext(t), "true"))
				h.Close()
			}
		}
		if jump.Connections() != 1 {
			t.Errorf("right key %v: %d connections", rightKey, jump.Connections())
		}
	}
}

func TestOpenSSHWithACertificateForAnAgentsKey(t *testing.T) {
	ca := t.TempDir() + "/ca"
	run(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", ca)
	cfg := openSSH(t, "TrustedUserCAKeys "+ca+".pub")
	key := cfg.IdentityFiles[0].Path
	run(t, "ssh-keygen", "-q", "-s", ca, "-I", "test", "-n", cfg.User, key+".pub")
	write(t, key+".pub", "") // it is authorized_keys
	cfg = behindOtherKeys(t, cfg, 1)
	cfg.Certificates = []string{key + "-cert.pub"}
	if err := logIn(t, cfg); err != nil {
		t.Error(err)
	}
}

func TestOpenSSHAllowsTunnelsAfterOurAdvice(t *testing.T) {
	for forbids, advice := range map[string]string{
		"DisableForwarding yes": "DisableForwarding no", "AllowTcpForwarding no": "AllowTcpForwarding yes", "PermitOpen none": "PermitOpen any",
	} {
		tunnel := func(cfg sshconn.Config) error {
			h := must[*SSH](t)(Dial(testContext(t), cfg))
			defer h.Close()
			_, err := h.DialContext(testContext(t), "tcp", cfg.HostPort())
			return err
		}
		cfg := openSSH(t, forbids)
		if err := tunnel(cfg); err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("%s: %v", forbids, err)
		}
		if err := tunnel(openSSH(t, forbids, "Match User "+cfg.User, advice)); err != nil {
			t.Errorf("%s: %v", advice, err)
		}
	}
}

func TestCommandsDoNotSeeTheHostsProxy(t *testing.T) {
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "http_proxy", "https_proxy", "all_proxy", "KEPT"} {
		t.Setenv(name, "http://proxy.invalid")
	}
	h, _ := dial(t, sshd.Options{}, "ops")
	ctx, argv := testContext(t), []string{"sh", "-c", "env | grep '=http://proxy[.]invalid'"}
	for how, out := range map[string][]byte{
		"Query": must[[]byte](t)(h.Query(ctx, argv...)),
		"Run":   must[[]byte](t)(h.Run(ctx, host.Command{Argv: argv})),
		"Step":  must[host.StepResult](t)(h.Step(ctx, host.Step{ID: "env", Argv: argv})).Output,
	} {
		if string(out) != "KEPT=http://proxy.invalid\n" {
			t.Errorf("%s: %s", how, out)
		}
	}
}
