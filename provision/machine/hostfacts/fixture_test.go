package hostfacts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// factsOf runs the real script with /etc and /run inside a tree of these files, and its bin first
// in the PATH. Content that begins with "-> " makes a link.
func factsOf(t *testing.T, files map[string]string) Facts {
	t.Helper()
	root := t.TempDir()
	for name, content := range files {
		path := filepath.Join(root, name)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if target, link := strings.CutPrefix(content, "-> "); err == nil && link {
			err = os.Symlink(target, path)
		} else if err == nil {
			err = os.WriteFile(path, []byte(content+"\n"), 0o755)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	script := strings.NewReplacer("/etc/", root+"/etc/", "/run/", root+"/run/", "/usr/lib/", root+"/usr/lib/").Replace(factsScript)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script, "facts", defaultEtcdDir, "api.example.com", "")
	cmd.Env = []string{"PATH=" + root + "/bin:" + os.Getenv("PATH")}
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	f, err := Parse([]byte(strings.ReplaceAll(string(out), root, "")), time.Now(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestScriptFindsWhatTurnsSwapOn(t *testing.T) {
	const (
		fstab, target = "etc/fstab", "etc/systemd/system/swap.target"
		zram          = "run/systemd/generator/swap.target.wants/dev-zram0.swap"
	)
	lsblk := func(flags string) string {
		return `#!/bin/sh
case $3 in
TYPE,NAME) printf 'part /dev/sda2\ndisk /dev/sda\n' ;;
*) printf '/dev/sda  \n/dev/sda2 0fc63daf-8483-4772-8e79-3d69d8477de4 \n/dev/sda3 0657fd6d-a4ab-43c4-84e5-0933c84b4f4f ` + flags + `\n' ;;
esac`
	}
	for _, row := range []struct {
		name  string
		files map[string]string
		want  string
	}{
		{"the line was deleted", map[string]string{fstab: "#/dev/sda3 none swap sw 0 0"}, "/dev/sda3 by its partition type"},
		{"the line is there", map[string]string{fstab: "/dev/sda3 none swap sw 0 0"}, "/dev/sda3 in /etc/fstab"},
		{"the line has noauto", map[string]string{fstab: "/dev/sda3 none swap noauto 0 0"}, ""},
		{"the partition has no-auto", map[string]string{"bin/lsblk": lsblk("0x8000000000000000")}, ""},
		{"its unit is masked", map[string]string{"etc/systemd/system/dev-sda3.swap": "-> /dev/null"}, ""},
		{"the target is masked", map[string]string{target: "-> /dev/null", fstab: "/dev/sda3 none swap sw 0 0", zram: "-> x"}, ""},
		{"zram", map[string]string{fstab: "a none swap noauto", zram: "-> x"}, "dev-zram0.swap"},
		{"a service", map[string]string{target: "-> /dev/null", "etc/systemd/system/multi-user.target.wants/swapspace.service": "-> x"}, "swapspace.service"},
		{"Azure's agent", map[string]string{target: "-> /dev/null", "etc/waagent.conf": "ResourceDisk.EnableSwap=y"}, "/etc/waagent.conf"},
	} {
		if row.files["bin/lsblk"] == "" {
			row.files["bin/lsblk"] = lsblk("")
		}
		row.files["bin/getent"], row.files["bin/systemctl"] = "#!/bin/sh", "#!/bin/sh"
		if got := strings.Join(factsOf(t, row.files).SwapAtBoot, ", "); got != row.want {
			t.Errorf("%s: %q, want %q", row.name, got, row.want)
		}
	}
}

func TestScriptFindsHardening(t *testing.T) {
	f := factsOf(t, map[string]string{
		"bin/getent":           "#!/bin/sh",
		"bin/systemctl":        "#!/bin/sh\ncase $* in list-units*fapolicyd*) echo fapolicyd.service loaded active running ;; *nm-cloud-setup.service) echo enabled ;; esac",
		"run/systemd/system/a": "",
		"usr/lib/systemd/system/nm-cloud-setup.service": "",
		"etc/fapolicyd/compiled.rules":                  "allow perm=any all : dir=/opt/cni/\ndeny perm=any all : all",
		"etc/hosts":                                     "# Your system has configured 'manage_etc_hosts' as True.\n192.0.2.10 api.example.com",
		"etc/modprobe.d/cis.conf":                       "install overlay /bin/false\n#blacklist vxlan\nblacklist br-netfilter\ninstall xt_set /sbin/modprobe --ignore-install xt_set",
	})
	const want = "[{overlay /etc/modprobe.d/cis.conf} {br_netfilter /etc/modprobe.d/cis.conf}] [fapolicyd nm-cloud-setup] [allow perm=any all : dir=/opt/cni/] true true"
	if got := fmt.Sprint(f.DisabledModules, f.Services, f.FapolicydRules, f.HostsRewritten, f.NameInHosts); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
