package reboot

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestWindows(t *testing.T) {
	days := map[string]int{"Fri": 1, "Sat": 2, "Sun": 3, "Mon": 4} // of January 2027
	for text, row := range map[string]struct{ open, closed string }{
		"":                       {"Sat 12:00", ""},
		"22:00-04:00":            {"Sat 22:00,Sun 03:59", "Sat 21:59,Sun 04:00"},
		"Sat,Sun 02:00-05:00":    {"Sat 02:00,Sun 04:59", "Mon 03:00,Sat 05:00"},
		"saturday, SUNDAY 2 – 5": {"Sat 02:00,Sun 04:59", "Mon 03:00"},
		"Fri 23:30-1.15":         {"Fri 23:30,Sat 01:14", "Fri 00:30,Sat 23:45"},
		"Sat - Mon 00:00-24:00":  {"Sat 00:00,Sun 12:00,Mon 23:59", "Fri 23:59"},
	} {
		w, err := ParseWindow(text)
		if err != nil {
			t.Errorf("%q: %v", text, err)
		}
		for want, times := range map[bool]string{true: row.open, false: row.closed} {
			for at := range strings.FieldsFuncSeq(times, func(c rune) bool { return c == ',' }) {
				clock, _ := time.Parse("15:04", at[4:])
				if w.Contains(time.Date(2027, 1, days[at[:3]], clock.Hour(), clock.Minute(), 0, 0, time.UTC)) != want {
					t.Errorf("%q at %s: want open = %t", text, at, want)
				}
			}
		}
	}
	for _, bad := range []string{"Sat", "25:00-03:00", "02:60-03:00", "2-2", "Caturday 2-5", "S 2-5", "Mon- 2-5", "2am-5am"} {
		if _, err := ParseWindow(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func TestWhyAHostNeedsAReboot(t *testing.T) {
	for _, row := range []struct{ runs, files, want string }{
		{"6.1.0-18-amd64", "", ""},
		{"6.1.0-18-amd64", "run/reboot-required", "/run/reboot-required exists"},
		{"6.1.0-18-amd64", "boot/vmlinuz-6.1.0-9-amd64 boot/vmlinuz-6.1.0-18-amd64", ""},
		{"6.1.0-9-amd64", "boot/vmlinuz-6.1.0-9-amd64 boot/vmlinuz-6.1.0-18-amd64", "kernel 6.1.0-18-amd64"},
		{"6.1.0-18-amd64", "boot/vmlinuz-6.1.0-18-rt-amd64 boot/vmlinuz-6.1.0-18-amd64", ""},
		{"6.1.0-18-amd64", "boot/vmlinuz-6.12.43+deb13-amd64", "kernel 6.12.43+deb13-amd64"},
		{"5.14.0-427.13.1.el9_4.x86_64", "boot/vmlinuz-0-rescue-1f boot/vmlinuz-5.14.0-503.el9.x86_64", "kernel 5.14.0-503.el9.x86_64"},
	} {
		root := t.TempDir()
		for file := range strings.FieldsSeq(row.files) {
			if os.MkdirAll(filepath.Join(root, filepath.Dir(file)), 0o755) != nil || os.WriteFile(filepath.Join(root, file), nil, 0o644) != nil {
				t.Fatal("cannot write", file)
			}
		}
		out, err := exec.CommandContext(t.Context(), "sh", "-c", "uname() { echo "+row.runs+"; }; cat() { echo id; }\n"+stateScript, "sh", root).Output()
		reason, _, _ := strings.Cut(strings.TrimSpace(strings.TrimPrefix(string(out), "id\n")), " is installed")
		if err != nil || reason != row.want {
			t.Errorf("%s with %q: %q, %v", row.runs, row.files, out, err)
		}
	}
}
