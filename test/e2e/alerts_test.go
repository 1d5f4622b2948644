//go:build e2e

package e2e

import (
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/receiver"
	"github.com/ha-install/ha-install/test/lab"
)

const (
	metricsPort = 2377
	// afterWork is the time in which a watcher would tell of what an operation has left behind.
	afterWork = 90 * time.Second
)

// alertedCluster is the lab's usual cluster, with a receiver on this machine.
type alertedCluster struct {
	*receiver.Server
	path string
}

// withAlerts gives a cluster of that release a receiver, which must get each master's test.
func withAlerts(t *testing.T, version string, edit func(document)) alertedCluster {
	server, err := receiver.Start(t.Context(), theLab.Gateway, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		server.Close()
		if t.Failed() {
			t.Log(askHosts(masters, "journalctl --unit "+templates.LogService+" --quiet --no-pager --lines 25; cat "+templates.AlertsStatePath))
		}
	})
	c := alertedCluster{Server: server}
	c.path = writeInventoryOf(t, version, nil, func(d document) {
		c.declare(d)
		edit(d)
	})
	began := time.Now()
	ha(t, "apply", c.path).want(t, 0)
	if tests := c.Since(began); len(tests) != len(masters) {
		t.Fatalf("apply has sent %+v", tests)
	}
	return c
}

func (c alertedCluster) declare(d document) { d.spec()["alerts"] = c.Alerts() }

// theMastersTell leaves the cluster without alerts again.
func theMastersTell(t *testing.T, plain string) {
	c := withAlerts(t, lab.DefaultVersion, func(d document) { section(d.spec(), "alerts")["metricsPort"] = metricsPort })
	t.Run("all is well", c.allIsWell)
	t.Run("planned work", func(t *testing.T) { c.sendsNothing(t, "reboot", c.path, "cp-1", "w-1") })
	t.Run("a dead master, and lost quorum", c.deadMasters)

	ha(t, "apply", plain).want(t, 0)
	for name, left := range onEach(t, masters, "ls /etc/ha-install /var/lib/ha-install | grep alerts; systemctl is-active "+templates.LogService) {
		if left != "active" {
			t.Errorf("%s should keep its recorder, and nothing of its watcher: %s", name, left)
		}
	}
}

func (c alertedCluster) await(t *testing.T, since time.Time, id, status string, limit time.Duration) receiver.Heard {
	t.Helper()
	heard, err := c.Await(t.Context(), since, id, status, limit)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("after %s: %s %s: %s", heard.At.Sub(since).Round(time.Second), status, id, heard.Text)
	return heard
}

// allIsWell counts the CPU time of the whole unit: the recorder, the watcher and their finished scripts.
func (c alertedCluster) allIsWell(t *testing.T) {
	const ticks = `awk '{print $14+$15+$16+$17}' /proc/$(systemctl show --property MainPID --value ` + templates.LogService + `)/stat`
	c.await(t, time.Now(), receiver.Heartbeat, "", afterWork)
	before, began := shell(t, "cp-1", ticks), time.Now()
	time.Sleep(2 * time.Minute)
	from, _ := strconv.Atoi(before)
	to, _ := strconv.Atoi(shell(t, "cp-1", ticks))
	percent := float64(to-from) / time.Since(began).Seconds() // a tick is a hundredth of a second
	if t.Logf("the recorder and the watcher use %.2f %% of a core", percent); from == 0 || percent > 2 {
		t.Errorf("each may use 1 %%; the ticks were %d and %d", from, to)
	}
	response, err := http.Get("http://" + net.JoinHostPort(addressOf(t, "cp-2"), strconv.Itoa(metricsPort)) + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	text, _ := io.ReadAll(response.Body)
	for _, want := range []string{`state="PASS"} 1`, "ha_install_etcd_can_lose", "ha_install_certificate_expiry", "ha_install_backup_timestamp"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the metrics lack %s:\n%s", want, text)
		}
	}
	if s, r := statusOf(t, c.path); s.faultless() != nil || strings.Contains(r.stdout, "alerts: ") || len(c.Since(began)) > 0 {
		t.Errorf("the receiver has %+v, and status says:\n%s", c.Since(began), r.stdout)
	}
}

// sendsNothing runs a command. The heartbeat shows afterwards that the watchers could have spoken.
func (c alertedCluster) sendsNothing(t *testing.T, args ...string) {
	began := time.Now()
	ha(t, args...).want(t, 0)
	ended := time.Now()
	time.Sleep(afterWork)
	c.await(t, ended, receiver.Heartbeat, "", afterWork)
	if heard := c.Since(began); len(heard) > 0 {
		t.Errorf("%s has sent %+v", args[0], heard)
	}
}

// plannedWorkSendsNothing restarts every part of a cluster that has a receiver, in three ways.
func plannedWorkSendsNothing(t *testing.T) {
	older(t)
	c := withAlerts(t, lab.OlderVersion, fromBundle(theLab.Bundle(lab.OlderVersion)))
	path := writeInventory(t, nil, c.declare)
	t.Run("an upgrade", func(t *testing.T) { c.sendsNothing(t, "upgrade", "--yes", path) })
	t.Run("a reboot of all hosts", func(t *testing.T) { c.sendsNothing(t, "reboot", path) })
	t.Run("a rotation of the CAs", func(t *testing.T) {
		c.sendsNothing(t, "certs", "rotate-ca", path)
		c.sendsNothing(t, "certs", "rotate-ca", "--finish", path)
	})
}

func (c alertedCluster) deadMasters(t *testing.T) {
	began := time.Now()
	turnOff(t, "cp-2") // the sender, since cp-1 has rebooted
	if heard := c.await(t, began, "master-down/cp-2", "firing", 2*time.Minute); heard.Command == "" {
		t.Errorf("it has no command: %+v", heard)
	}
	second := time.Now()
	turnOff(t, "cp-3")
	c.await(t, second, "quorum-lost", "firing", time.Minute)
	turnOn(t, "cp-2", "cp-3")
	back := time.Now()
	c.await(t, back, "quorum-lost", "resolved", 5*time.Minute)
	c.await(t, back, "master-down/cp-2", "resolved", 5*time.Minute)
	awaitFaultless(t, c.path, 3*time.Minute)
	c.await(t, time.Now(), receiver.Heartbeat, "", 3*time.Minute)
	told := map[string]bool{}
	for _, heard := range c.Since(began) {
		if told[heard.ID+heard.Status] {
			t.Errorf("it was told twice: %+v", heard)
		}
		told[heard.ID+heard.Status] = true
	}
}
