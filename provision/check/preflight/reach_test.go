package preflight

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/remote/host"
)

func TestClassify(t *testing.T) {
	rows := []struct {
		name string
		err  error
		want dialResult
	}{
		{"a refusal from the system", fmt.Errorf("cp-1: dial: %w", syscall.ECONNREFUSED), refused},
		{"a refusal from OpenSSH", &ssh.OpenChannelError{Reason: ssh.ConnectionFailed, Message: "Connection refused"}, refused},
		{"no route", &ssh.OpenChannelError{Reason: ssh.ConnectionFailed, Message: "No route to host"}, silent},
		{"forwarding forbidden", fmt.Errorf("cp-1: %w", &ssh.OpenChannelError{Reason: ssh.Prohibited, Message: "open failed"}), prohibited},
		{"time is up", context.DeadlineExceeded, silent},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			if got := classify(row.err); got != row.want {
				t.Errorf("got %d, wanted %d", got, row.want)
			}
		})
	}
}

func TestPairsAreTheClustersConnections(t *testing.T) {
	c := testCluster()
	count := map[string]int{}
	for _, d := range pairs(c, func(name string) bool { return name != "cp-3" }) {
		count[d.from+">"+d.to]++
		if d.from == "cp-3" || d.to == "cp-3" {
			t.Errorf("dials %s > %s", d.from, d.to)
		}
	}
	if count["cp-1>cp-2"] != 4 || count["cp-2>w-1"] != 1 || count["lb-1>cp-1"] != 1 || count["w-1>cp-2"] != 1 || count["cp-1>lb-1"] != 1 || count["w-1>lb-1"] != 1 {
		t.Errorf("%v", count)
	}
}

// A link that loses a packet is not a firewall.
func TestTimedOutDialIsRetried(t *testing.T) {
	c, calls := testCluster(), 0
	hosts := map[string]host.Reader{"cp-1": local{t: t, name: "cp-1", dial: func(string) error {
		if calls++; calls == 1 {
			return context.DeadlineExceeded
		}
		return syscall.ECONNREFUSED
	}}}
	got := dialAll(t.Context(), hosts, []dial{{from: "cp-1", to: "cp-2"}}, time.Second)
	if got[0].answer != refused || calls != 2 {
		t.Errorf("%+v after %d dials", got, calls)
	}
	if p := problems(decideReach(c, got)); p != "" {
		t.Error(p)
	}
}

// busyHost takes five seconds for each dial.
type busyHost struct{ host.Reader }

func (busyHost) DialContext(ctx context.Context, _, _ string) (net.Conn, error) {
	if deadline, _ := ctx.Deadline(); time.Until(deadline) < 5*time.Second {
		return nil, context.DeadlineExceeded
	}
	return nil, syscall.ECONNREFUSED
}

func TestABusyFleetIsNoFirewall(t *testing.T) {
	for size, want := range map[int]dialResult{6: silent, 200: refused} {
		hosts := map[string]host.Reader{}
		for i := range size {
			hosts[fmt.Sprint("w-", i)] = busyHost{}
		}
		if got := dialAll(t.Context(), hosts, []dial{{from: "w-1", to: "cp-1"}}, dialTimeout); got[0].answer != want {
			t.Errorf("%d hosts: %+v", size, got)
		}
	}
}

func TestWhoIsBlamedForSilence(t *testing.T) {
	for links, want := range map[string]string{"cp-1>w-1 cp-2>w-1": "w-1", "w-1>cp-1": "w-1", "cp-1>cp-2 cp-1>w-1": "cp-1"} {
		var dials []dial
		for link := range strings.FieldsSeq(links) {
			from, to, _ := strings.Cut(link, ">")
			dials = append(dials, dial{from: from, to: to, answer: silent})
		}
		blamed := Report{Findings: decideReach(testCluster(), dials)}.ErrByHost()
		if len(blamed) != 1 || blamed[want] == nil {
			t.Errorf("%s: %v, want only %s", links, blamed, want)
		}
	}
}

func TestDecideReach(t *testing.T) {
	c := testCluster()
	d := func(from, to string, port uint16, a dialResult) dial {
		return dial{from: from, to: to, address: netip.AddrPortFrom(netip.MustParseAddr("10.0.0.22"), port), answer: a}
	}
	got := decideReach(c, []dial{
		d("cp-1", "cp-2", 2379, silent), d("cp-1", "cp-2", 2380, silent), d("cp-1", "cp-3", 2379, refused),
		d("cp-2", "cp-1", 2379, prohibited), d("lb-1", "cp-1", 6443, connected),
	})
	if p := problems(got); p != "Reachability error, Tunnels error" {
		t.Errorf("%s\n%+v", p, got)
	}
	if want := "no answer from cp-2 (10.0.0.22) on TCP 2379, 2380"; got[1].Host != "cp-1" || got[1].Seen != want {
		t.Errorf("%+v", got[1])
	}
}

func TestForbiddenTunnelsNameDisableForwarding(t *testing.T) {
	got := decideReach(testCluster(), []dial{{from: "cp-2", to: "cp-1", answer: prohibited}})
	if len(got) != 1 || !strings.Contains(got[0].Fix, "DisableForwarding no") {
		t.Errorf("%+v", got)
	}
}
