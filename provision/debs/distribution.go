// Package debs finds Debian's and Ubuntu's packages and their dependencies without apt.
// The archive's key signs InRelease, which has the sum of the index, which has the sum of
// each package.
package debs

import (
	"fmt"
	"strings"
)

// BareHost is what every host is assumed to have, besides the essential packages.
var BareHost = []string{"apt", "systemd", "systemd-sysv", "dbus", "openssh-server", "sudo", "iproute2", "ca-certificates"}

// What each role needs beyond a bare host. kubeadm and the kubelet call losetup and mount.
// The CNI plugins call iptables.
var (
	NodePackages     = []string{"conntrack", "iptables", "ethtool", "socat", "mount", "kmod", "procps"}
	BalancerPackages = []string{"haproxy", "keepalived", "procps"}
)

// Distribution is a release of Debian or Ubuntu.
type Distribution struct {
	Name     string // ID and VERSION_ID of os-release: "debian 12"
	Codename string // "bookworm"
}

// Distributions returns the supported distributions.
func Distributions() []Distribution {
	return []Distribution{
		{"debian 12", "bookworm"},
		{"debian 13", "trixie"},
		{"ubuntu 22.04", "jammy"},
		{"ubuntu 24.04", "noble"},
		{"ubuntu 26.04", "resolute"},
	}
}

// ParseDistribution accepts a codename or a name: "bookworm", "Debian-12", "ubuntu24.04".
func ParseDistribution(text string) (Distribution, error) {
	squeeze := strings.NewReplacer(" ", "", "-", "", ":", "").Replace
	given := squeeze(strings.ToLower(text))
	var known []string
	for _, d := range Distributions() {
		if given == d.Codename || given == d.vendor()+d.Codename || given == squeeze(d.Name) {
			return d, nil
		}
		known = append(known, fmt.Sprintf("%s (%s)", d.Name, d.Codename))
	}
	return Distribution{}, fmt.Errorf("unknown distribution %q: use one of %s", text, strings.Join(known, ", "))
}

func (d Distribution) vendor() string {
	vendor, _, _ := strings.Cut(d.Name, " ")
	return vendor
}

// Suite is one source of packages. Only its component main is used.
type Suite struct {
	URL  string // "https://deb.debian.org/debian"
	Name string // "bookworm-updates"
}

// Suites returns the release, its updates and its security updates.
func (d Distribution) Suites(arch string) []Suite {
	archive, security := "https://deb.debian.org/debian", "https://deb.debian.org/debian-security"
	if d.vendor() == "ubuntu" {
		archive = "https://ports.ubuntu.com/ubuntu-ports"
		if arch == "amd64" {
			archive = "https://archive.ubuntu.com/ubuntu"
		}
		security = archive
	}
	return []Suite{{archive, d.Codename}, {archive, d.Codename + "-updates"}, {security, d.Codename + "-security"}}
}

func (s Suite) file(name string) string { return s.URL + "/dists/" + s.Name + "/" + name }
