package reboot

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// fakeSystemd has apt block the shutdown for the first $BLOCKED questions, and refuses a poweroff meanwhile.
var fakeSystemd = map[string]string{
	"systemd-inhibit": `echo 'kubelet 0 root 5 kubelet shutdown Kubelet needs time to handle node shutdown delay'
echo 'gdm 0 root 6 gdm handle-lid-switch the lid must not cause a shutdown either delay'
read -r asked <asked; echo $((asked + 1)) >asked
[ "$asked" -ge "$BLOCKED" ] || echo 'APT 0 root 811 apt-get shutdown APT is installing or removing packages block'`,
	"systemctl": `echo "$*"; read -r asked <asked; [ "$1" != poweroff ] || [ "$asked" -gt "$BLOCKED" ]`,
	"sleep":     `echo sleep`,
	"timeout":   `shift; exec "$@"`,
}

func TestPowerOffEndsTheKubeletFirstAndOutlastsApt(t *testing.T) {
	const stops = "stop kubelet.service\nstop containerd.service\nstop kubepods.slice\npoweroff\n"
	grep, err := exec.LookPath("grep")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir() // the whole search path, so that the real systemctl is out of reach
	err = os.Symlink(grep, filepath.Join(dir, "grep"))
	for name, text := range fakeSystemd {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text+"\n"), 0o700))
	}
	for blocked, want := range map[string]string{
		"0":  stops,
		"2":  "sleep\nsleep\n" + stops,
		"99": "sleep\nsleep\nsleep\n" + stops + "start --no-block --job-mode=replace-irreversibly poweroff.target\n",
	} {
		if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "asked"), []byte("0\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
		sh := exec.CommandContext(t.Context(), "sh", "-c", powerOffScript, "test", "3", "30")
		sh.Dir, sh.Env = dir, []string{"PATH=" + dir, "BLOCKED=" + blocked}
		if out, err := sh.CombinedOutput(); err != nil || string(out) != want {
			t.Errorf("blocked %s times: %v\n%s", blocked, err, out)
		}
	}
	if line := strings.Join(powerOffTimer(time.Second), " "); strings.Contains(line, "${") || strings.Contains(line, "$$") {
		t.Error("systemd would expand a part of the script")
	}
}
