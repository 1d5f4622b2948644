package host

import (
	"strings"
	"testing"
)

func TestBrief(t *testing.T) {
	const script = "set -eu\necho one\n"
	for _, row := range []struct {
		name string
		argv []string
		want string
	}{
		{"a command as it is", []string{"systemctl", "start", "kubelet.service"}, "systemctl start kubelet.service"},
		{"a script by its name and arguments", []string{"sh", "-c", script, "ha-install-glance", "disk=/"}, "script: ha-install-glance 'disk=/'"},
		{"a script without a name by its first line", []string{"sh", "-c", script}, "script: 'set -eu' ..."},
		{"a script of one line", []string{"sh", "-c", "exit 1"}, "sh -c 'exit 1'"},
		{"other arguments with lines in them", []string{"printf", "a\nb"}, "printf 'a b'"},
		{"no sums", []string{"test", strings.Repeat("0a", 32), "f"}, "test <sha256> f"},
		{"a long command is truncated", []string{strings.Repeat("é", 200)}, "'" + strings.Repeat("é", 149) + "..."},
	} {
		if got := Brief(row.argv); got != row.want {
			t.Errorf("%s: %s, wanted %s", row.name, got, row.want)
		}
	}
}
