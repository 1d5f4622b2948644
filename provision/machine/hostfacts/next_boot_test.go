package hostfacts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestWhatTheNextBootDoes(t *testing.T) {
	root := t.TempDir()
	for name, content := range map[string]string{
		"etc/fstab":                "# /old none swap sw 0 0\n/dev/a / ext4 defaults 0 1\n/rare none swap noauto 0 0\n\n  /swap.img\tnone\tswap\tsw 0 0",
		"etc/modprobe.d/cis.conf":  "blacklist overlay\ninstall br-netfilter /bin/false\ninstall vxlan /sbin/modprobe --ignore-install vxlan\n#blacklist xt_set\n",
		"etc/sysctl.d/99-cis.conf": "net.ipv6.conf.all.disable_ipv6 = 1\n net/ipv4/ip_forward=0\nnet.ipv4.conf.*.rp_filter = 2\n",
		"etc/hosts":                "# manage_etc_hosts\n192.0.2.1 api.example\n",
	} {
		name = filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	text := strings.NewReplacer(" /etc/", " "+root+"/etc/", "</etc/", "<"+root+"/etc/", "\t/etc/", "\t"+root+"/etc/", "/run/", root+"/run/", "/usr/lib/", root+"/").Replace(nextBootScript)
	out, err := exec.CommandContext(t.Context(), "sh", "-c", text, "test", "api.example", "ipv6").Output()
	if err != nil {
		t.Fatal(err)
	}
	p, err := parseLines([]byte(strings.ReplaceAll(string(out), root, "")))
	got := fmt.Sprint(p.f.SwapAtBoot, p.f.DisabledModules, p.f.IPv6SysctlFiles, p.f.SysctlFiles, p.f.HostsRewritten, p.f.NameInHosts)
	const want = "[/swap.img in /etc/fstab] [{overlay /etc/modprobe.d/cis.conf} {br_netfilter /etc/modprobe.d/cis.conf}] " +
		"[{/etc/sysctl.d/99-cis.conf net.ipv6.conf.all.disable_ipv6 1 false}] [{/etc/sysctl.d/99-cis.conf net/ipv4/ip_forward 0 false}] true true"
	if err != nil || got != want {
		t.Errorf("%v\n got %s\nwant %s", err, got, want)
	}
}
