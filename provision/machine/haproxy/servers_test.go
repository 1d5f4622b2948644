package haproxy_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/remote/host"
)

const checks = "check inter 1s fastinter 500ms fall 2 rise 2 send-proxy-v2"

func frontend(bind string, servers ...string) string {
	return "\nlisten ha-install-web\n    bind " + bind + "\n    balance leastconn\n    default-server " + checks +
		"\n    server " + strings.Join(servers, "\n    server ") + "\n"
}

func TestOnlyTheServersOfFrontendsChangeWithoutAReload(t *testing.T) {
	const api = "backend kube-apiserver\n    server cp-1 192.0.2.1:6443\n"
	before := api + frontend(":80", "w-1 192.0.2.5:80", "w-2 192.0.2.6:80")
	for after, want := range map[string][]haproxy.ServerChange{
		before: nil,
		api + frontend(":80", "w-1 192.0.2.5:80", "w-2 192.0.2.7:80"): {
			{Server: "ha-install-web/w-2"}, {Server: "ha-install-web/w-2", Settings: "192.0.2.7:80 " + checks},
		},
		api + frontend(":81", "w-1 192.0.2.5:80"):                                      nil,
		api + "    server cp-2 192.0.2.2:6443\n" + frontend(":80", "w-1 192.0.2.5:80"): nil,
	} {
		if diff := cmp.Diff(want, haproxy.ServerChanges([]byte(before), []byte(after))); diff != "" {
			t.Errorf("%s\n%s", after, diff)
		}
	}
}

type thisMachine struct{ host.Host }

func (thisMachine) Name() string { return "lb-1" }

func (thisMachine) Run(ctx context.Context, c host.Command) ([]byte, error) {
	return exec.CommandContext(ctx, c.Argv[0], c.Argv[1:]...).Output()
}

// worker answers each line with its name, and returns its line of haproxy.cfg.
func worker(t *testing.T, name string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer func() { _ = c.Close() }()
				for lines := bufio.NewScanner(c); lines.Scan(); {
					if strings.HasSuffix(lines.Text(), "who") {
						_, _ = io.WriteString(c, name) // the client notices
					}
				}
			}()
		}
	}()
	return name + " " + l.Addr().String()
}

func who(c net.Conn) string {
	name := make([]byte, len("w-1"))
	_ = c.SetDeadline(time.Now().Add(5 * time.Second)) // a failure of any of these leaves no name
	_, _ = io.WriteString(c, "who\n")
	_, _ = io.ReadFull(c, name)
	return string(name)
}

func TestARealHAProxyKeepsItsConnections(t *testing.T) {
	dir, w1, w2 := t.TempDir(), worker(t, "w-1"), worker(t, "w-2")
	b, web := haproxy.Backend{Socket: filepath.Join(dir, "a")}, filepath.Join(dir, "w")
	config := func(servers ...string) []byte {
		const head = "global\n    maxconn 50\n    stats socket %s level admin\n" +
			"defaults\n    timeout connect 5s\n    timeout client 1m\n    timeout server 1m\n"
		return []byte(fmt.Sprintf(head, b.Socket) + frontend(web, servers...))
	}
	if err := os.WriteFile(filepath.Join(dir, "cfg"), config(w1), 0o600); err != nil {
		t.Fatal(err)
	}
	daemon := exec.CommandContext(t.Context(), "haproxy", "-db", "-f", filepath.Join(dir, "cfg"))
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = daemon.Wait() }) // the context has killed it
	dial := func() (c net.Conn) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		err := phase.Wait(ctx, phase.Check{Name: "HAProxy", Run: func(context.Context) (err error) {
			c, err = net.Dial("unix", web)
			return err
		}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	change := func(before, after []byte) error {
		return b.ChangeServers(t.Context(), thisMachine{}, haproxy.ServerChanges(before, after))
	}
	long := dial()
	first := who(long)
	if err := change(config(w1), config(w1, w2)); err != nil {
		t.Fatal(err)
	}
	second := dial()
	if got := []string{first, who(long), who(second)}; !cmp.Equal(got, []string{"w-1", "w-1", "w-2"}) {
		t.Errorf("with a new worker: %q", got)
	}
	if err := change(config(w1), config(w1, w2)); err == nil {
		t.Error("it has added a server twice")
	}
	if err := change(config(w1, w2), config(w2)); err != nil {
		t.Fatal(err)
	}
	if got := []string{who(second), who(dial())}; !cmp.Equal(got, []string{"w-2", "w-2"}) {
		t.Errorf("without the old worker: %q", got)
	}
}
