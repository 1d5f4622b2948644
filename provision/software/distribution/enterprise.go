package distribution

import (
	"strings"

	"github.com/ha-install/ha-install/templates"
)

// enterprise is RHEL and its rebuilds. RHEL's own repositories need a subscription, so no bundle
// holds its packages.
var enterprise = Family{
	Format: RPM, IDs: []string{"rhel", "rocky", "almalinux"}, MajorOnly: true,
	Manager: "dnf", Install: "dnf install",
	NodePackages: append([]string{"conntrack-tools", "iptables-nft", "ethtool", "socat", "util-linux", "kmod", "container-selinux"},
		enterpriseTools...),
	BalancerPackages: append([]string{"haproxy", "keepalived"}, enterpriseTools...),
	Brings:           []string{"perl", "tar", "losetup"},
	Modules:          "run there: sudo dnf install kernel-modules-extra-$(uname -r)",
	SELinux:          true,
	// Each start sets the labels and booleans again. So they survive a relabelling, and an upgrade,
	// whose programs keep the label of the directory where they were staged.
	NodeFiles: []templates.File{
		dropIn("containerd", "ExecStartPre=-/usr/sbin/restorecon -R /usr/local/bin /usr/local/sbin /opt/cni /etc/containerd"),
		dropIn("kubelet", "EnvironmentFile=-/etc/sysconfig/kubelet", "ExecStartPre=-/usr/sbin/restorecon -R /usr/local/bin /etc/kubernetes"),
	},
	BalancerFiles: []templates.File{
		dropIn("haproxy", "RuntimeDirectory=haproxy", "RuntimeDirectoryPreserve=yes", // Debian's package has /run/haproxy
			"ExecStartPre=-/usr/bin/chcon -t haproxy_var_run_t /run/haproxy",
			"ExecStartPre=-/usr/sbin/setsebool haproxy_connect_any=1"),
		dropIn("keepalived",
			"ExecStartPre=-/usr/bin/chcon -t keepalived_unconfined_script_exec_t "+templates.KeepalivedCheckPath,
			"ExecStartPre=-/usr/sbin/setsebool keepalived_connect_any=1"),
	},
	Releases: []Distribution{
		{Name: "rocky 9", Codename: "rocky9", keyring: "rocky-9", sources: streams("https://dl.rockylinux.org/pub/rocky")},
		{Name: "rocky 10", Codename: "rocky10", keyring: "rocky-10", sources: streams("https://dl.rockylinux.org/pub/rocky")},
		{Name: "almalinux 9", Codename: "alma9", keyring: "almalinux-9", sources: streams("https://repo.almalinux.org/almalinux")},
		{Name: "almalinux 10", Codename: "alma10", keyring: "almalinux-10", sources: streams("https://repo.almalinux.org/almalinux")},
	},
}

// enterpriseTools are what our scripts call. On Debian these are essential, or come with procps.
var enterpriseTools = []string{"procps-ng", "tar", "findutils", "diffutils", "perl-interpreter", "perl-Socket", "perl-POSIX", "perl-constant"}

func dropIn(unit string, lines ...string) templates.File {
	return templates.File{
		Path: "/etc/systemd/system/" + unit + ".service.d/15-ha-install-enterprise.conf", Mode: 0o644,
		Content: []byte(templates.Header + ".\n[Service]\n" + strings.Join(lines, "\n") + "\n"),
	}
}

// Machine returns uname's and rpm's name for an architecture that Go names.
func Machine(arch string) string {
	return map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[arch]
}

func streams(root string) func(*Distribution, string) []Repository {
	return func(d *Distribution, arch string) (all []Repository) {
		_, major, _ := strings.Cut(d.Name, " ")
		for _, name := range []string{"BaseOS", "AppStream"} {
			all = append(all, Repository{URL: strings.Join([]string{root, major, name, Machine(arch), "os"}, "/")})
		}
		return all
	}
}
