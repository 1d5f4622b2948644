package upstream

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// isolation gives a command its own loopback, and a root with only BusyBox and the script.
const isolation = `set -e
ip link set lo up; hostname the-pod
mkdir "$ROOT/bin" "$ROOT/etc" "$ROOT/proc" "$ROOT/dev"; mount -t proc proc "$ROOT/proc"
touch "$ROOT/dev/null"; mount --bind /dev/null "$ROOT/dev/null"
cp /bin/busybox "$ROOT/bin"; chroot "$ROOT" /bin/busybox --install -s /bin
install probe.sh "$ROOT/echo"; echo nameserver 127.0.0.1 >"$ROOT/etc/resolv.conf"
exec "$@"`

func TestProbeScriptOnBusyBox(t *testing.T) {
	if os.Getpid() != 1 {
		t.Setenv("ROOT", t.TempDir())
		if out, err := exec.Command("unshare", "--map-root-user", "--net", "--uts", "--mount", "--pid", "--kill-child", "sh", "-c", isolation, "sh",
			os.Args[0], "-test.run", t.Name(), "-test.timeout=3m").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	t.Setenv("LOOKUP", "there.test.")
	echo := func(args ...string) *exec.Cmd {
		return exec.Command("chroot", append([]string{os.Getenv("ROOT"), "/echo"}, args...)...)
	}
	var mode atomic.Value
	mode.Store("answer")
	serveDNS(t, &mode)
	if err := echo().Start(); err != nil {
		t.Fatal(err)
	}
	if out, err := echo("get", "http://127.0.0.1:8080", "http://there.test:8080").CombinedOutput(); err != nil {
		t.Fatalf("get: %v: %s", err, out)
	}
	if out, _ := echo("once", "http://127.0.0.1:8080").Output(); string(out) != "the-pod\n" {
		t.Errorf("once: %q", out)
	}
	for _, now := range []string{"answer", "deny", "answer", "hang", "answer"} {
		mode.Store(now)
		awaitCounts(t, now != "answer")
	}
	silent, err := net.Listen("tcp", "127.0.0.1:2")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	out, err := echo("get", "http://127.0.0.1:1", "http://127.0.0.1:2", "http://127.0.0.1:8080").CombinedOutput()
	if text := string(out); err == nil || strings.Count(text, "\n") != 2 || !strings.Contains(text, `:1": can't connect`) || !strings.Contains(text, `:2": no answer`) {
		t.Errorf("%v, want a line for each silent URL:\n%s", err, out)
	}
}

// awaitCounts waits for a period in which all lookups failed, or none.
func awaitCounts(t *testing.T, failing bool) {
	for ; ; time.Sleep(300 * time.Millisecond) {
		var counts struct {
			Total, Failed int
			LastFailure   string
		}
		response, err := http.Post("http://127.0.0.1:8080/cgi-bin/lookups", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(json.NewDecoder(response.Body).Decode(&counts), response.Body.Close()); err != nil {
			t.Fatal(err)
		}
		if counts.Total > 0 && (!failing && counts.Failed == 0 || failing && counts.Failed == counts.Total && strings.Contains(counts.LastFailure, "there.test")) {
			return
		}
	}
}

func serveDNS(t *testing.T, mode *atomic.Value) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:53")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for buf := make([]byte, 512); ; {
			var m dnsmessage.Message
			n, from, err := conn.ReadFrom(buf)
			if err != nil || m.Unpack(buf[:n]) != nil || mode.Load() == "hang" {
				continue
			}
			m.Response, m.RecursionAvailable = true, true
			if q := m.Questions[0]; mode.Load() == "deny" {
				m.RCode = dnsmessage.RCodeNameError
			} else if q.Type == dnsmessage.TypeA {
				m.Answers = []dnsmessage.Resource{{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}},
				}}
			}
			reply, _ := m.Pack()
			_, _ = conn.WriteTo(reply, from)
		}
	}()
}
