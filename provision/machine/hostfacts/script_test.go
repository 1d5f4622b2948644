package hostfacts

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const defaultEtcdDir = "/var/lib/etcd"

func TestScriptRunsHereAndParses(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	port := listener.Addr().(*net.TCPAddr).Port
	for _, shell := range []string{"dash", "bash"} {
		t.Run(shell, func(t *testing.T) {
			path, err := exec.LookPath(shell)
			if err != nil {
				path = "/bin/sh"
			}
			sent := time.Now()
			out, err := exec.CommandContext(t.Context(), path, "-c", factsScript, "facts", defaultEtcdDir, "localhost", "", fmt.Sprint(port)).Output()
			if err != nil {
				t.Fatal(err)
			}
			f, err := Parse(out, sent, time.Now())
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			checkLocalFacts(t, f, port)
		})
	}
}

func checkLocalFacts(t *testing.T, f Facts, port int) {
	t.Helper()
	hostname, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	if f.Kernel != "Linux" || f.Hostname != hostname || f.Cores < 1 || f.MemoryMB < 100 || f.BootID == "" {
		t.Errorf("the machine: %+v", f)
	}
	if len(f.Disks) != 5 || f.Disks[0].Mount != "/" || f.Disks[0].SizeMB == 0 {
		t.Errorf("disks: %+v", f.Disks)
	}
	if !f.Has(netip.MustParseAddr("127.0.0.1")) {
		t.Errorf("addresses: %+v", f.Addresses)
	}
	if len(f.Listeners) != 1 || f.Listeners[0].Port != port || !strings.Contains(f.Listeners[0].Process, fmt.Sprint(os.Getpid())) {
		t.Errorf("listeners: %+v, wanted port %d of pid %d", f.Listeners, port, os.Getpid())
	}
	if !f.Tools["sh"] || !f.Tools["cp"] || !f.ResolvedAsked || len(f.Resolved) == 0 {
		t.Errorf("tools %v, resolved %v", f.Tools, f.Resolved)
	}
	if f.ClockOffset.Abs() > f.ClockError+time.Millisecond {
		t.Errorf("the clock is %s ± %s off itself", f.ClockOffset, f.ClockError)
	}
}

// The path without ip(8), grep and modprobe must tell the same addresses and
// listeners.
func TestScriptNeedsOnlyCoreutils(t *testing.T) {
	bin := t.TempDir()
	for _, tool := range []string{"sh", "cat", "date", "uname", "nproc", "stat", "head", "base64", "df", "tail", "ls"} {
		path, err := exec.LookPath(tool)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(path, filepath.Join(bin, tool)); err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	port := fmt.Sprint(listener.Addr().(*net.TCPAddr).Port)
	ask := func(path string) Facts {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", factsScript, "facts", defaultEtcdDir, "", "", port)
		cmd.Env = []string{"PATH=" + path}
		sent := time.Now()
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		f, err := Parse(out, sent, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	full, bare := ask(os.Getenv("PATH")), ask(bin)
	for _, a := range full.Addresses {
		if a.Prefix.Addr().Is4() && bare.InterfaceOf(a.Prefix.Addr()) != a.Interface {
			t.Errorf("%v is missing without ip(8): %+v", a, bare.Addresses)
		}
	}
	if len(bare.Listeners) != 1 || bare.Listeners[0].Process != full.Listeners[0].Process {
		t.Errorf("listeners without grep: %+v, with: %+v", bare.Listeners, full.Listeners)
	}
}
