package distribution

import (
	"fmt"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"bookworm": "debian 12", "debian 12": "debian 12", "Debian-12": "debian 12", "debian:13": "debian 13", "ubuntu24.04": "ubuntu 24.04",
		"rocky9": "rocky 9", "Rocky Linux 9.6": "rocky 9", "AlmaLinux 10": "almalinux 10", "alma9": "almalinux 9",
		"debian 11": "", "rhel 9": "", "": "",
	} {
		d, err := Parse(text)
		if want == "" && !strings.Contains(fmt.Sprint(err), "ubuntu 26.04 (resolute)") || want != "" && (err != nil || d.Name != want) {
			t.Errorf("%q: %v, %v", text, d, err)
		}
	}
}

func TestIdentify(t *testing.T) {
	for release, want := range map[string]string{
		"PRETTY_NAME=\"Debian GNU/Linux 13 (trixie)\"\nVERSION_ID=\"13\"\nID=debian\n": "debian 13 deb true",
		"NAME='Ubuntu'\nVERSION_ID='24.04'\nID=ubuntu\nID_LIKE=debian":                 "ubuntu 24.04 deb true",
		"ID=debian\n": "debian deb true", // an unreleased version
		"ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\nVERSION_ID=\"9.6\"": "rocky 9 rpm true",
		"ID=centos\nID_LIKE=\"rhel fedora\"\nVERSION_ID=10":                "centos 10 rpm false",
		"ID=alpine": "alpine deb false",
	} {
		if r := Identify([]byte(release)); fmt.Sprintf("%s %s %t", r.Name, r.Format, r.Supported) != want {
			t.Errorf("%q is %s %s %t, want %s", release, r.Name, r.Format, r.Supported, want)
		}
	}
}

func TestEveryDistributionHasItsVendorsKeys(t *testing.T) {
	for _, d := range All() {
		keys, err := d.Keys()
		if err != nil || !strings.Contains(strings.ToLower(keys[0].PrimaryIdentity().Name), d.Vendor()) {
			t.Errorf("%s: %v", d.Name, err)
		}
	}
}
