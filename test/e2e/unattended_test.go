//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/lab"
)

// The inventory of these parts has no section for backups, and no command gets a key.

// onceProtected runs a test on the lab's usual cluster, once its masters hold a backup and a log.
func onceProtected(test func(t *testing.T, path string, s status)) func(*testing.T) {
	return onTheCluster(func(t *testing.T, path string) { test(t, path, awaitProtected(t, path, 0, 2*time.Minute)) })
}

// awaitProtected waits until status passes, and names a backup with keys on two masters, and a log that goes beyond a revision.
func awaitProtected(t *testing.T, path string, revision int64, limit time.Duration) status {
	t.Helper()
	for began := time.Now(); ; time.Sleep(2 * time.Second) {
		s, r := statusOf(t, path)
		b := s.ScheduledBackups
		held := b != nil && b.Newest.Keys && len(b.Places) == 1 && len(b.Places[0].Holders) >= 2
		if s.faultless() == nil && held && len(s.ChangeLog) == 1 && s.ChangeLog[0].Revision > revision {
			t.Logf("%s lies on %s after %s", b.Newest.Path, b.Places[0].Holders, time.Since(began).Round(time.Second))
			return s
		}
		if time.Since(began) > limit {
			t.Fatalf("not protected after %s\n%s\n%s", limit, r.stdout, scheduleLogs(masters))
		}
	}
}

func backupsAreThere(t *testing.T, path string, s status) {
	r := ha(t, "backup", "list", "-o", "json", path)
	r.want(t, 0)
	type found struct {
		Path    string
		Secrets bool
		Places  []struct{ Damage string }
	}
	var list struct{ All []found }
	if err := json.Unmarshal([]byte(r.stdout), &list); err != nil {
		t.Fatalf("%v\n%s", err, r.tail())
	}
	name := filepath.Base(s.ScheduledBackups.Newest.Path)
	i := slices.IndexFunc(list.All, func(b found) bool { return filepath.Base(b.Path) == name })
	if i < 0 || !list.All[i].Secrets || len(list.All[i].Places) < 2 || strings.Contains(r.stdout, `"damage"`) {
		t.Errorf("want %s with keys, intact in two places:\n%s", name, r.stdout)
	}
	wantPrinted(t, ha(t, "backup", "list", path), 0, name)

	r = ha(t, "backup", "verify", "--prove", path)
	wantPrinted(t, r, 0, "stored objects of the backup at the masters can be read")
	t.Logf("the proof took %s\n%s", r.took.Round(time.Second), r.tail())
	wantSteadyRecorders(t)
}

// wantSteadyRecorders waits until each recorder has outlived its watchdog's minute, and wants that to be its first run.
func wantSteadyRecorders(t *testing.T) {
	t.Helper()
	const property = "systemctl show --value " + templates.LogService + " --property "
	for _, host := range masters {
		err := lab.Await(t.Context(), "the recorder of "+host+" to grow old", 2*time.Minute, func(context.Context) error {
			age := shell(t, host, `echo $(($(date +%s) - $(date -d "$(`+property+`ExecMainStartTimestamp)" +%s)))`)
			if seconds, _ := strconv.Atoi(age); seconds < 70 {
				time.Sleep(2 * time.Second)
				return fmt.Errorf("it has run for %s s", age)
			}
			return nil
		})
		if restarts := shell(t, host, property+"NRestarts"); err != nil || restarts != "0" {
			t.Fatalf("%s: %s restarts, %v\n%s", host, restarts, err, shell(t, host, "journalctl --no-pager --lines 30 --unit "+templates.LogService))
		}
		memory := shell(t, host, "grep -e VmHWM -e VmRSS -e RssAnon /proc/$("+property+"MainPID)/status")
		t.Logf("%s: the recorder has %s", host, strings.Join(strings.Fields(memory), " "))
	}
}

// backupsAreDeleted leaves the masters only their logs.
func backupsAreDeleted(t *testing.T, path string, before status) {
	for now := time.Now().Second(); now < 20 || now > 40; now = time.Now().Second() { // early in a minute, the timers could be faster than status
		time.Sleep(time.Second)
	}
	onEach(t, masters, "rm -r "+onMasters+"/[0-9]*; exit 0")
	lost := func(problem string) bool {
		return strings.Contains(problem, "backups on the masters: no complete backup")
	}
	if s, r := statusOf(t, path); r.code != 10 || !slices.ContainsFunc(s.Problems, lost) {
		t.Errorf("without any backup, status ends with %d\n%s", r.code, r.stdout)
	}
	after := awaitProtected(t, path, 0, schedule.HealingTime)
	if newest := after.ScheduledBackups.Newest.Path; newest == before.ScheduledBackups.Newest.Path {
		t.Errorf("status still names the deleted backup %s", newest)
	}
}

// namespaceIsDeleted makes the namespace after the backup, so only the log knows it.
func namespaceIsDeleted(t *testing.T, path string, _ status) {
	kubectlShell(t, "$k delete namespace shop --ignore-not-found --timeout=55s") // of an earlier run
	makeShop(t)
	kubectl(t, "delete", "namespace", "shop", "--timeout=55s")
	compactTwice(t)
	revision, err := strconv.ParseInt(field(t, etcdctl(t, "cp-1", "endpoint", "status", "-w", "fields"), "Revision"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	taker := awaitProtected(t, path, revision, time.Minute).ScheduledBackups.Newest.Host
	turnOff(t, taker)
	time.Sleep(gapLimit())

	r := ha(t, "restore", "objects", "--before-deletion", "-n", "shop", path)
	r.want(t, 0, "found the deletion in the log of changes")
	t.Logf("without %s, the namespace was back in %s", taker, r.took.Round(time.Second))
	turnOn(t, taker)
	awaitFaultless(t, path, 3*time.Minute)
	wantShopsData(t)
}

func allHostsAreLost(t *testing.T, path string, _ status) {
	kubectlShell(t, "$k delete namespace shop --ignore-not-found --timeout=55s") // of the previous part
	makeShop(t)
	r := ha(t, "backup", "create", "-o", "json", path)
	r.want(t, 0)
	name := filepath.Base(backedUp(t, r).Path)
	recreate(t, baseHosts...)

	r = ha(t, "restore", "--from", name, "--confirm", clusterName, path)
	r.want(t, 0)
	t.Logf("restored to bare hosts in %s", r.took.Round(time.Second))
	wantShopsData(t)
	awaitProtected(t, path, 0, 3*time.Minute)
	kubectl(t, "delete", "namespace", "shop", "--wait=false")
}

func makeShop(t *testing.T) {
	t.Helper()
	kubectlShell(t, `set -e
$k create namespace shop
$k -n shop create secret generic login --from-literal=word=openly
$k -n shop create configmap prices --from-literal=tea=3`)
}

func wantShopsData(t *testing.T) {
	t.Helper()
	got := kubectl(t, "-n", "shop", "get", "secret/login", "configmap/prices", "-o", "jsonpath={.items[0].data.word} {.items[1].data.tea}")
	if want := "b3Blbmx5 3"; got != want {
		t.Errorf("the shop has %q, want %q", got, want)
	}
}
