package verb

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestBackupHelpHidesInternalVerbs(t *testing.T) {
	code, out, _ := run(t, "", "backup", "--help")
	if code != 0 || !strings.Contains(out, "  schedule ") || strings.Contains(out, "  turn ") || strings.Contains(out, "  receive ") {
		t.Errorf("exit %d\n%s", code, out)
	}
	if code, out, _ := run(t, "", "backup", "schedule", "--help"); code != 0 || !strings.Contains(out, "--off") || !strings.Contains(out, "spec:\n    backup:") {
		t.Errorf("exit %d\n%s", code, out)
	}
}

func TestBackupScheduleNeedsEveryHost(t *testing.T) {
	file := writeInventory(t, nil)
	for _, args := range [][]string{{"--yes"}, {"--off", "--yes"}, {"--plan"}} {
		if code, _, errOut := run(t, "", append(append([]string{"backup", "schedule"}, args...), file)...); code != exitcode.Unreachable {
			t.Errorf("%q: exit %d, %s", args, code, errOut)
		}
	}
	if code, _, errOut := run(t, "", "backup", "schedule"); code != exitcode.Usage {
		t.Errorf("without an inventory: exit %d, %s", code, errOut)
	}
}

func TestTurnWithoutConfigurationSaysSo(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "backup.json")
	for _, args := range [][]string{{"turn"}, {"turn", "--check"}, {"receive"}} {
		code, _, errOut := run(t, "", append([]string{"backup", args[0], "--config", missing}, args[1:]...)...)
		if code != exitcode.Other || !strings.Contains(errOut, missing) {
			t.Errorf("%q: exit %d, %s", args, code, errOut)
		}
	}
}

// systemd passes the accepted socket as standard input.
func TestReceiveTakesItsConnectionFromStdin(t *testing.T) {
	config := filepath.Join(t.TempDir(), "backup.json")
	if err := os.WriteFile(config, []byte(`{"cluster":"lab","everyNanoseconds":60000000000,"keep":7,"directory":"/b","copies":[{"to":"masters:///var/b"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	socket, err := conn.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	stdin := os.Stdin
	defer func() { os.Stdin = stdin }()
	for want, in := range map[string]*os.File{"etcd/ca.crt": socket, "stdin is not a socket": file} {
		os.Stdin = in
		if code, _, errOut := run(t, "", "backup", "receive", "--config", config); code != exitcode.Other || !strings.Contains(errOut, want) {
			t.Errorf("exit %d, %s, want %q", code, errOut, want)
		}
	}
}
