package sshconn_test

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/fake/slowline"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

func TestAConnectionMeasuresItsLinkAndKeepsUp(t *testing.T) {
	key := sshd.NewKey(t)
	server := sshd.New(t, sshd.Options{HostKeys: []ssh.Signer{key}})
	line := slowline.New(slowline.Shape{RoundTrip: 100 * time.Millisecond})
	defer line.Close()
	near, err := line.Forward(net.JoinHostPort(server.Host(), strconv.Itoa(server.Port())))
	if err != nil {
		t.Fatal(err)
	}
	ctx := timing.WithLink(t.Context())
	conn, err := sshconn.Open(ctx, sshconn.Config{
		Name: "cp-1", Address: server.Host(), Port: int(netip.MustParseAddrPort(near).Port()), KeepAlive: time.Second,
		IdentityFiles: []sshconn.Identity{{Path: server.KeyFile}},
		HostKeys:      []string{strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey())))},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Shut(nil)
	for _, want := range []time.Duration{100 * time.Millisecond, 500 * time.Millisecond} {
		line.Reshape(slowline.Shape{RoundTrip: want})
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			got := timing.LinkOf(ctx).RoundTrip()
			if got >= want && got < 2*want {
				break
			}
			if time.Since(began) > 15*time.Second {
				t.Fatalf("measured %s, want %s", got, want)
			}
		}
	}
}
