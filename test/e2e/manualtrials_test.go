//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

func manualFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(theLab.Root, "cmd", "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func nightlyBackups(d document) {
	d.spec()["backup"] = map[string]any{"schedule": "0 2 * * *", "log": false}
}

// scheduleNightly has that schedule in place of the default until the test ends.
func scheduleNightly(t *testing.T) {
	t.Helper()
	path := writeInventory(t, nil, nightlyBackups)
	withoutDefaultBackups(t)
	ha(t, "backup", "schedule", path).want(t, 0)
	t.Cleanup(func() { onEach(t, masters, "umount --lazy /var/lib/ha-install/backups; exit 0") })
}

// setUpMonitoring follows monitoring.md on a spare host.
func setUpMonitoring(t *testing.T, host string) {
	t.Helper()
	borrowSpares(t, host)
	docs := filepath.Join(theLab.Root, "cmd", "docs", "monitoring")
	for there, here := range map[string]string{
		"/usr/local/bin/ha-install":                    binary,
		"/usr/local/bin/write-metrics.sh":              docs + "/write-metrics.sh",
		"/etc/systemd/system/cluster-metrics@.service": docs + "/cluster-metrics@.service",
		"/etc/systemd/system/cluster-metrics@.timer":   docs + "/cluster-metrics@.timer",
		"/home/ops/.ssh/id_ed25519":                    theLab.Key(),
		"/home/ops/.ssh/known_hosts":                   theLab.KnownHosts(),
		"/home/ops/prod/inventory.yaml": writeInventory(t, nil, func(d document) {
			nightlyBackups(d)
			d.spec()["ssh"] = map[string]any{"user": d.ssh()["user"]}
		}),
	} {
		content, err := os.ReadFile(here)
		if err = cmp.Or(err, theLab.Send(t.Context(), host, there, bytes.NewReader(content))); err != nil {
			t.Fatal(err)
		}
	}
	shell(t, host, `set -e
useradd ops; chown -R ops /home/ops; chmod 600 /home/ops/.ssh/*; chmod 755 /usr/local/bin/*
install -d -o ops /var/lib/prometheus/node-exporter
systemctl daemon-reload
systemctl enable --now cluster-metrics@prod.timer`)
}

// theManualsAlert gives the masters' backups a full disk. cmd/view/metrics tests the rule that reads the gauge.
func theManualsAlert(t *testing.T) {
	const monitor = "cp-4"
	awaitMetrics := func(what string, good func(string) bool) {
		err := lab.Await(t.Context(), what, 5*time.Minute, func(context.Context) error {
			if text := shell(t, monitor, "sleep 3; cat /var/lib/prometheus/node-exporter/prod.prom || journalctl -u cluster-metrics@prod.service"); !good(text) {
				return errors.New(text)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err, scheduleLogs(masters))
		}
	}
	failed := regexp.MustCompile(`backup_failed\{.*\} 1`).MatchString
	onEach(t, masters, "mount --mkdir -t tmpfs -o size=64k,mode=700 full /var/lib/ha-install/backups")
	scheduleNightly(t)
	setUpMonitoring(t, monitor)
	awaitMetrics("a failed backup", failed)
	wantSaid(t, shown(t, 0, "status", writeInventory(t, nil, nightlyBackups)), "scheduled backups: ")
	onEach(t, masters, "mount -o remount,size=2g /var/lib/ha-install/backups")
	awaitMetrics("the missed backup", func(text string) bool {
		return !failed(text) && regexp.MustCompile(`backup_timestamp_seconds\{.*\} 1`).MatchString(text)
	})
}

// theManualsNight runs the commands of recovery.md for two lost masters, on a machine with no software, no
// mirror and no backup. The second time, the survivor has lost its data too.
func theManualsNight(t *testing.T) {
	_, section, _ := strings.Cut(manualFile(t, "recovery.md"), "## Quorum is lost")
	section, _, _ = strings.Cut(section, "\n### ")
	lines := regexp.MustCompile(`(?m)^   ha-install (.*)$`).FindAllStringSubmatch(section, -1)
	if len(lines) != 3 {
		t.Fatalf("want three commands in the manual's section: %q", lines)
	}
	plan, recovery, save := lines[0][1], lines[1][1]+" --confirm "+clusterName, lines[2][1]
	makeConfigMap(t, "before-the-night")
	scheduleNightly(t)
	backup := awaitScheduled(t, masters, 1, 2*time.Minute)[0]
	lost := slices.DeleteFunc(slices.Clone(masters), func(name string) bool { return name == backup.Host })
	for _, host := range lost {
		turnOff(t, host)
	}
	typed := func(t *testing.T, code int, line string) result {
		return shown(t, code, strings.Fields(strings.ReplaceAll(line, "cp-2,cp-3", strings.Join(lost, ",")))...)
	}
	t.Run("from its data", func(t *testing.T) {
		goOffline(t)
		wantSaid(t, typed(t, 2, plan), "way      survivor")
		typed(t, 0, recovery)
	})
	t.Run("from its backup", func(t *testing.T) {
		goOffline(t)
		shell(t, backup.Host, stopControlPlane+"rm -rf /var/lib/etcd/member*")
		wantSaid(t, typed(t, 2, plan), "way      backup", "backup   masters:///var/lib/ha-install/backups/")
		typed(t, 0, recovery)
		typed(t, 0, save)
	})
	recreate(t, lost...)
	path := writeInventory(t, nil, nightlyBackups)
	shown(t, 0, "recover", "--confirm", clusterName, path)
	awaitVerdict(t, path, 2*time.Minute, "PASS", passes)
	kubectl(t, "delete", "configmap", "before-the-night")
}

// goOffline moves to a new directory with an inventory.yaml, whose mirror refuses everything. The cache is empty.
func goOffline(t *testing.T) {
	t.Helper()
	gone := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	t.Cleanup(gone.Close)
	t.Chdir(t.TempDir())
	t.Setenv("HA_INSTALL_CACHE", t.TempDir())
	copyForTheWalk(t, writeInventory(t, nil, func(d document) {
		nightlyBackups(d)
		d.spec()["software"] = map[string]any{"mirror": map[string]string{"files": gone.URL, "images": gone.Listener.Addr().String()}}
	}), "inventory.yaml")
}
