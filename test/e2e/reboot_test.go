//go:build e2e

package e2e

import (
	"context"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
	"github.com/ha-install/ha-install/test/lab"
)

const bootID = "cat /proc/sys/kernel/random/boot_id"

// rebootAll reboots each host once, through kills, and then updates two of them.
func rebootAll(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 3*time.Minute)
	kubeconfig, holder := kubeconfigOf(t, path), vipHolder(t, path)
	standby := map[string]string{"lb-1": "lb-2", "lb-2": "lb-1"}[holder]
	boots := onEach(t, baseHosts, bootID)
	wantRebooted := func(want ...string) {
		t.Helper()
		now := onEach(t, baseHosts, bootID)
		for _, host := range baseHosts {
			if rebooted := now[host] != boots[host]; rebooted != slices.Contains(want, host) {
				t.Errorf("%s has rebooted: %t; want only %s", host, rebooted, want)
			}
		}
		boots = now
	}
	wantPrinted(t, ha(t, "reboot", "--if-needed", path), 0, "no host needs a reboot")
	ha(t, "reboot", "--plan", path).want(t, 2)

	names := startLookups(t)
	ps := startProbes(t, kubeconfig, asTheyAre)
	for _, host := range []string{"w-1", "cp-1"} {
		judge, r := names.watch(t, "reboot "+host, host), ha(t, "reboot", path, host)
		r.want(t, 0)
		judge()
		t.Log(r.stdout)
		wantRebooted(host)
	}
	names.stop(t)
	others := []string{"reboot", "-o", "json", path, "cp-2", "cp-3", standby}
	for _, point := range []killPoint{
		{phase: "drain", host: "cp-2"},
		{phase: "reboot", host: "cp-2", inside: true, after: 3 * time.Second},
		{phase: "readmit", host: "cp-2"},
		{phase: "record", host: "cp-3"},
	} {
		point.kill(t, others...)
		time.Sleep(time.Second) // until the hosts have released the lock
		if point.inside {
			awaitNewBoot(t, point.host, boots[point.host])
			boots[point.host] = shell(t, point.host, bootID) // it must not reboot again
		}
	}
	ha(t, others...).want(t, 0)
	wantRebooted("cp-3", standby)

	offerUpdate(t, "w-1", standby)
	ha(t, "reboot", "--os-upgrade", "--if-needed", path, "w-1", standby).want(t, 0)
	onEach(t, []string{"w-1", standby}, `[ "$(dpkg-query -W -f '${Version}' lab-kernel)" = 2 ]`)
	wantRebooted("w-1", standby)
	ps.unnoticed(t, "reboot of all but the VIP's holder")

	// Connections through the VIP's holder cannot follow the VIP.
	ps = startProbes(t, kubeconfig, asTheyAre)
	ha(t, "reboot", path, holder).want(t, 0)
	for _, report := range ps.stop(t, "reboot of the VIP's holder") {
		wantOneReset(t, report.Failures)
	}
	wantRebooted(holder)
	awaitFaultless(t, path, time.Minute)
	if left := kubectl(t, "get", "nodes"); strings.Contains(left, "SchedulingDisabled") {
		t.Error(left)
	}
}

// wantOneReset allows only the writes to fail that were in flight when the connection was reset.
// The reset may need one retransmission, which TCP sends after 200 ms; the second follows at 600 ms.
func wantOneReset(t *testing.T, failures []probe.Failure) {
	t.Helper()
	for _, late := range failures {
		for _, early := range failures {
			if late.At.Sub(early.At) > min(early.Took, 400*time.Millisecond) {
				t.Errorf("%d writes failed, want only those in flight at one prompt reset:\n%v\n%v", len(failures), early, late)
				return
			}
		}
	}
}

func awaitNewBoot(t *testing.T, host, old string) {
	t.Helper()
	err := lab.Await(t.Context(), host+" to boot", 2*time.Minute, func(ctx context.Context) error {
		_, err := theLab.Exec(ctx, host, "sh", "-c", `[ "$(`+bootID+`)" != "$0" ] && ss -Htln 'sport = 22' | grep -q .`, old)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// kernelPackage builds $0.deb, version $0 of a package that asks for a reboot as Ubuntu's kernels do.
const kernelPackage = `mkdir -p tree/DEBIAN
printf 'Package: lab-kernel\nVersion: %s\nArchitecture: all\nMaintainer: lab\nDescription: test\n' "$0" >tree/DEBIAN/control
[ "$0" = 1 ] || { printf '#!/bin/sh\ntouch /run/reboot-required\n' >tree/DEBIAN/postinst; chmod 755 tree/DEBIAN/postinst; }
dpkg-deb --root-owner-group --build tree "$0.deb"
printf '%s\nFilename: ./%s.deb\nSize: %s\nSHA256: %s\n' "$(cat tree/DEBIAN/control)" "$0" "$(stat -c %s "$0.deb")" "$(sha256sum <"$0.deb" | cut -c 1-64)" >Packages`

// offerUpdate installs that package, and gives the hosts a repository with a newer one as their only source.
func offerUpdate(t *testing.T, hosts ...string) {
	repository := t.TempDir()
	for _, version := range []string{"1", "2"} {
		if _, err := lab.Run(t.Context(), "sh", "-ec", `cd "$1"; `+kernelPackage, version, repository); err != nil {
			t.Fatal(err)
		}
	}
	old, err := os.ReadFile(repository + "/1.deb")
	if err != nil {
		t.Fatal(err)
	}
	url := serveToHosts(t, http.FileServer(http.Dir(repository)))
	for _, host := range hosts {
		put(t, host, "/root/1.deb", old)
		breakOn(t, host, `dpkg -i /root/1.deb && echo 'deb [trusted=yes] `+url+` ./' >/root/only.list &&
			echo 'Dir::Etc::SourceList "/root/only.list"; Dir::Etc::SourceParts "/nonexistent";' >/etc/apt/apt.conf.d/99only`,
			"dpkg --purge lab-kernel && rm /root/1.deb /root/only.list /etc/apt/apt.conf.d/99only")
	}
}
