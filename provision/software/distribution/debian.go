package distribution

var debian = Family{
	Format: Deb, IDs: []string{"debian", "ubuntu"},
	Manager: "dpkg", Install: "apt-get install",
	// The essential packages are assumed too.
	BareHost: []string{"apt", "systemd", "systemd-sysv", "dbus", "openssh-server", "sudo", "iproute2", "ca-certificates"},
	// kubeadm and the kubelet call losetup and mount. The CNI plugins call iptables.
	NodePackages:     []string{"conntrack", "iptables", "ethtool", "socat", "mount", "kmod", "procps"},
	BalancerPackages: []string{"haproxy", "keepalived", "procps"},
	Modules:          "install the kernel's full module package (linux-modules-extra on Ubuntu)",
	Releases: []Distribution{
		{Name: "debian 12", Codename: "bookworm", keyring: "debian", sources: debianArchive},
		{Name: "debian 13", Codename: "trixie", keyring: "debian", sources: debianArchive},
		{Name: "ubuntu 22.04", Codename: "jammy", keyring: "ubuntu", sources: ubuntuArchive},
		{Name: "ubuntu 24.04", Codename: "noble", keyring: "ubuntu", sources: ubuntuArchive},
		{Name: "ubuntu 26.04", Codename: "resolute", keyring: "ubuntu", sources: ubuntuMainArchive, former: ubuntuArchive},
	},
}

func debianArchive(d *Distribution, _ string) []Repository {
	return suites(d, "https://deb.debian.org/debian", "https://deb.debian.org/debian-security")
}

func ubuntuArchive(d *Distribution, arch string) []Repository {
	archive := "https://ports.ubuntu.com/ubuntu-ports"
	if arch == "amd64" {
		archive = "https://archive.ubuntu.com/ubuntu"
	}
	return suites(d, archive, archive)
}

// ubuntuMainArchive has arm64 too, from Ubuntu 25.10 on.
func ubuntuMainArchive(d *Distribution, _ string) []Repository { return ubuntuArchive(d, "amd64") }

func suites(d *Distribution, archive, security string) []Repository {
	return []Repository{{archive, d.Codename}, {archive, d.Codename + "-updates"}, {security, d.Codename + "-security"}}
}
