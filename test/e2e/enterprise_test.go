//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/test/fake/rpmrepo"
	"github.com/ha-install/ha-install/test/lab"
)

// standIns maps RPMs to the Debian packages that their scripts install. The other RPMs are empty.
var standIns = map[string]string{
	"conntrack-tools": "conntrack", "iptables-nft": "iptables", "ethtool": "ethtool", "socat": "socat", "haproxy": "haproxy", "keepalived": "keepalived",
}

// publishRocky fills Rocky's place in the mirror with RPMs for a host that has dnf.
func publishRocky(t *testing.T, host string) *distribution.Distribution {
	rocky, err := distribution.Parse("rocky9")
	if err != nil {
		t.Fatal(err)
	}
	base, stream := t.TempDir(), t.TempDir()
	rpmrepo.Build(t, base, "bash 5; Provides: /bin/sh")
	for _, name := range rocky.Family.Packages(inventory.RoleWorker, inventory.RoleLoadBalancer) {
		sections := "%files"
		if deb := standIns[name]; deb != "" {
			debs := t.TempDir()
			downloadFor(t, host, debs, deb)
			sections = fmt.Sprintf("%%install\ninstall -D -t %%{buildroot}/opt/%%{name} %s/*.deb\n%%post\n"+
				"DEBIAN_FRONTEND=noninteractive apt-get install -qq /opt/%%{name}/*.deb\n%%files\n/opt/%%{name}", debs)
		}
		rpmrepo.BuildWith(t, stream, name+" 1", sections)
	}
	for i, dir := range []string{base, stream} {
		rpmrepo.Index(t, dir)
		if err := theMirror.Repository(rocky.Repositories("amd64")[i].URL, dir); err != nil {
			t.Fatal(err)
		}
	}
	return rocky
}

// becomeRocky gives bare hosts the real dnf, and Rocky's os-release.
func becomeRocky(t *testing.T, hosts ...string) {
	packages := map[string]string{}
	for _, host := range hosts {
		packages[host] = "dnf rpm"
	}
	installOn(t, packages)
	onEach(t, hosts, `rm /etc/os-release && printf 'ID="rocky"\nID_LIKE="rhel centos fedora"\nVERSION_ID="9.6"\nPRETTY_NAME="Rocky Linux 9.6"\n' >/etc/os-release &&
		mkdir -p /etc/dnf/vars /etc/yum.repos.d && echo 9 >/etc/dnf/vars/releasever`)
}

// twoFamilies runs one cluster on Debian and on stand-ins for Rocky. lb-2 has repositories; the
// others get their RPMs from this machine. It is upgraded behind an ingress, and a master changes its family.
func twoFamilies(t *testing.T) {
	borrowHosts(t)
	becomeRocky(t, "lb-2", "cp-2")
	rocky, server := publishRocky(t, "cp-2"), serveToHosts(t, theMirror)
	for i, r := range rocky.Repositories("amd64") {
		shell(t, "lb-2", fmt.Sprintf(`printf '[r%d]\nbaseurl=%s/files/%s\ngpgcheck=0\n' >>/etc/yum.repos.d/lab.repo`, i, server, strings.TrimPrefix(r.URL, "https://")))
	}
	older := writeInventoryOf(t, inventory.TestedVersions[len(inventory.TestedVersions)-2], nil, withIngress)
	ha(t, "apply", older).want(t, 0)
	for host, want := range map[string]string{"lb-2": "haproxy.* @r1", "cp-2": "conntrack-tools.* @@commandline"} {
		shell(t, host, "HOME=/root dnf list --installed | grep '"+want+"' && ls /etc/systemd/system/*.d/15-ha-install-enterprise.conf")
	}
	startIngress(t)
	path := writeInventory(t, nil, withIngress)
	ingressDuring(t, "an upgrade", 0, func() { ha(t, "upgrade", "--yes", "--backup-directory", t.TempDir(), path).want(t, 0) })
	wantRelease(t, lab.DefaultVersion, masters, "w-1")

	old := memberIDs(t, masters)
	bareAgain(t, "cp-3")
	becomeRocky(t, "cp-3")
	through(t, path, "replace of cp-3 by the other family", nil, "replace", "--confirm", "cp-3", path, "cp-3")
	wantAnother(t, path, old)
}
