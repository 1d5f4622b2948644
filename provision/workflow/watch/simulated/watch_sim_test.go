// Package simulated tests the watcher, and its installation, on simulated hosts.
package simulated

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/alert"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/provision/workflow/watch"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const secretURL = "https://chat.example.com/hooks/not-the-token-of-anybody"

func alerting(t *testing.T, c *inventory.Cluster) *inventory.Cluster {
	file := filepath.Join(t.TempDir(), "chat-url")
	if err := os.WriteFile(file, []byte(secretURL+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	with := *c
	with.Spec.Alerts.Receivers = []inventory.Receiver{{Name: "chat", Format: inventory.AlertsSlack, URLFile: file}}
	return &with
}

func withLog(on bool) *inventory.Cluster {
	c := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h")
	c.Spec.Backup.Log = on
	return c
}

// parts has a letter for each part on each master: the watcher's files, the unit's file, the running unit, and the program.
func parts(w *sim.World, c *inventory.Cluster) string {
	var all []string
	for _, ih := range c.ControlPlanes() {
		h, has := w.Host(ih.Name), ""
		for path := range h.Files {
			if strings.Contains(path, "/alerts") {
				has = "w"
			}
		}
		if _, there := h.Files[templates.LogUnit]; there {
			has += "f"
		}
		if u := h.Units[templates.LogService]; u != nil && u.Active && u.Enabled {
			has += "u"
		}
		if _, there := h.Files[templates.BackupProgram]; there {
			has += "p"
		}
		all = append(all, has)
	}
	return strings.Join(slices.Compact(all), ",")
}

func TestTheWatcherAndTheRecorderShareTheirUnit(t *testing.T) {
	t.Parallel()
	plain := scenario.WithoutCA(clusters.Prod())
	both := alerting(t, withLog(true))
	start, dir := scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, plain)
		applying := func(c *inventory.Cluster) func(context.Context) error {
			return func(ctx context.Context) error {
				_, err := scenario.ApplyAll(ctx, w, c, dir, nil, func(e phase.Event) {
					if strings.Contains(fmt.Sprint(e), "not-the-token") {
						t.Errorf("the URL is in %+v", e)
					}
				})
				if changes, _ := scenario.ApplyChanges(ctx, w, c, dir); len(changes) > 0 {
					t.Errorf("a second apply changes %q", changes)
				}
				return err
			}
		}
		for _, step := range []struct {
			name, want string
			do         func(context.Context) error
		}{
			{"alerts without backups", "wfup", applying(alerting(t, plain))},
			{"neither", "", applying(plain)},
			{"both", "wfup", applying(both)},
			{"the log is turned off", "wfup", applying(alerting(t, withLog(false)))},
			{"then the alerts", "p", applying(withLog(false))},
			{"both again", "wfup", applying(both)},
			{"the alerts are turned off", "fup", applying(withLog(true))},
			{"both once more", "wfup", applying(both)},
			{"backup schedule --off", "wfup", func(ctx context.Context) error {
				_, _, err := scenario.RunWorkflow(ctx, w, both, timers.Uninstall(), nil)
				return err
			}},
			{"reset", "", func(ctx context.Context) error { w.MayLoseQuorum = true; return scenario.ResetAll(ctx, w, both, nil) }},
		} {
			if err := step.do(t.Context()); err != nil || parts(w, plain) != step.want {
				t.Fatalf("%s: the masters have %q, want %q; error %v", step.name, parts(w, plain), step.want, err)
			}
		}
	})
}

func TestTurningAlertsOffBesideTheLogStoppedAnywhere(t *testing.T) {
	t.Parallel()
	from, to := alerting(t, withLog(true)), withLog(true)
	start := scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) { scenario.MustApply(t, w, from, scenario.BaseDirs(t)[0]) })
	f := scenario.Applying("alerts off", to, start, scenario.BaseDirs(t))
	f.About = func(c sim.Call) bool {
		return strings.Contains(c.Name, "alerts") || strings.Contains(c.Name, templates.LogService)
	}
	f.Wrong = func(w *sim.World) string {
		if got := parts(w, to); got != "fup" {
			return "the masters have " + got
		}
		return ""
	}
	f.Everywhere(t)
}

func TestAFailedTestStopsApplyAndNoRepair(t *testing.T) {
	t.Parallel()
	c := alerting(t, clusters.Prod())
	start, dir := scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		const refusal = "chat: the server answers 404 Not Found"
		w := start.World(t, c)
		w.Host("cp-2").DestinationsSay = refusal
		if _, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil); !strings.Contains(fmt.Sprint(err), refusal) {
			t.Fatalf("apply: %v", err)
		}
		w.Host("cp-2").DestinationsSay = ""
		scenario.MustApply(t, w, c, dir)
		if got := scenario.Warnings(t.Context(), w, c); got != "" {
			t.Errorf("status warns: %s", got)
		}
		if f := w.Host("cp-1").Files[templates.AlertsReceiversPath]; f.Mode.Perm() != 0o600 || !strings.Contains(string(f.Content), secretURL) {
			t.Errorf("the master has %s with mode %s", f.Content, f.Mode)
		}

		w.Wipe(c, "cp-2")
		w.Host("cp-2").DestinationsSay = refusal
		if _, err := scenario.ReplaceHost(t.Context(), w, c, dir, "cp-2", "", nil); err != nil || parts(w, c) != "wfup" {
			t.Fatalf("replace: the masters have %q, error %v", parts(w, c), err)
		}
		w.Host("cp-2").Put(templates.AlertsStatePath, 0o600, `{"error":"cannot deliver to `+refusal+`"}`)
		w.Host("cp-3").Units[templates.LogService].Active = false
		got := scenario.Warnings(t.Context(), w, c)
		for _, want := range []string{"cp-2: alerts: cannot deliver to " + refusal, "cp-3: alerts: its watcher is inactive: run ha-install apply"} {
			if !strings.Contains(got, want) {
				t.Errorf("status lacks %q: %s", want, got)
			}
		}
	})
}

func TestAMissingURLRefusesApplyBeforeAnyChange(t *testing.T) {
	t.Parallel()
	c := alerting(t, clusters.Prod())
	c.Spec.Alerts.Receivers[0].URLFile += "-missing"
	start, dir := scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		tally, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil)
		if !strings.Contains(fmt.Sprint(err), "spec.alerts.receivers[0].urlFile") || tally.Changed > 0 {
			t.Errorf("%d changes, and %v", tally.Changed, err)
		}
	})
}

// besideBalancers lets a balancer that has power answer at its own address, as a real one does. The simulator knows only the VIP.
type besideBalancers struct {
	host.Host
	c *inventory.Cluster
}

func (m besideBalancers) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := m.Host.DialContext(ctx, network, address)
	ip, _, _ := net.SplitHostPort(address)
	if errors.Is(err, syscall.ECONNREFUSED) && slices.ContainsFunc(m.c.Balancers(), func(ih inventory.Host) bool { return ih.InternalAddress == ip }) {
		return m.Host.DialContext(ctx, network, m.c.Spec.Endpoint.Address())
	}
	return conn, err
}

// watchFrom runs cp-1's watcher for that long. The simulated etcd keeps none of its keys, so it sends by itself.
func watchFrom(t *testing.T, w *sim.World, c *inventory.Cluster, d time.Duration) (told []string, last status.Status) {
	ctx, self := w.Begin(t.Context(), nil), c.ControlPlanes()[0]
	master, err := w.Dial(ctx, c, self, "")
	if err != nil {
		t.Fatal(err)
	}
	watcher := watch.New(watch.Options{
		Config:    templates.AlertsConfig{Cluster: c.Metadata.Name, Host: self.Name, Address: self.IP().String()},
		Receivers: []templates.AlertReceiver{{Name: "chat", Format: inventory.AlertsJSON}},
		Master:    besideBalancers{master, c}, Root: t.TempDir(), Tell: func(string) {}, IsTrial: func(context.Context) (bool, error) { return false, nil },
		Send: func(_ context.Context, _ templates.AlertReceiver, m alert.Message) error {
			for _, n := range m.Notices {
				if n.Kind != alert.KindTest && n.Kind != "unwatched" {
					told = append(told, fmt.Sprintf("%s %s | %s | %s | %s", n.Severity, n.Kind, n.Text, n.Command, n.Note))
				}
			}
			return nil
		},
	}, time.Now())
	defer watcher.Close(ctx)
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(watch.Period) {
		watcher.Round(ctx, time.Now())
	}
	watcher.Status(func(st status.Status) { last = st })
	return told, last
}

// failRenewal also takes autoRenew out of the record, which does not have it if it is on by default.
func failRenewal(w *sim.World) {
	h := w.Host("cp-1")
	h.Put(templates.RenewalStatePath, 0o600, `{"error":"no CA"}`)
	h.Put(applied.File, 0o600, regexp.MustCompile(`"autoRenew": ?true`).ReplaceAllString(string(h.Files[applied.File].Content), `"window":""`))
}

func TestWhatAMasterTells(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	c.Spec.Certificates.AutoRenew = true
	start := scenario.InstalledState(t, c, c)
	for name, row := range map[string]struct {
		fault  func(*sim.World)
		within time.Duration
		want   []string // parts of the only message
	}{
		"nothing": {func(*sim.World) {}, 3 * time.Minute, nil},
		"a dead master": {func(w *sim.World) { w.Destroy("cp-2") }, 2 * time.Minute, []string{
			"critical master-down | cp-2: it does not answer. etcd cannot lose another master.", "ha-install replace --with NEWHOST INVENTORY cp-2",
		}},
		"two dead masters": {func(w *sim.World) { w.Destroy("cp-2"); w.Destroy("cp-3") }, time.Minute, []string{
			"critical quorum-lost | etcd has no quorum, as seen from cp-1", "ha-install recover --plan INVENTORY",
		}},
		"a dead balancer": {func(w *sim.World) { w.Destroy("lb-2") }, 2 * time.Minute, []string{"critical balancer-down | lb-2: it does not answer"}},
		"differing data":  {func(w *sim.World) { w.Corrupt("cp-3") }, time.Minute, []string{"critical split | ", "cp-3", "ha-install recover --plan"}},
		"a full disk": {func(w *sim.World) { w.Host("cp-1").Mount(kubehost.EtcdDir, 97, 1) }, 3 * time.Minute, []string{
			"critical disk-full | cp-1: the file system of /var/lib/etcd is 97 % full | du -xah /var/lib/etcd",
		}},
		"an interrupted upgrade": {func(w *sim.World) { w.Host("cp-1").Put(layout.UpgradeMarkerFile, 0o600, "") }, 2 * time.Minute, []string{
			"warning interrupted | an upgrade of cp-1 was interrupted | ha-install upgrade INVENTORY",
		}},
		"a failing renewal": {failRenewal, 16 * time.Minute, []string{
			"warning renewal-failing | cp-1: automatic renewal of certificates: no CA | ha-install certs renew INVENTORY",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				row.fault(w)
				told, last := watchFrom(t, w, c, row.within)
				if len(told) != min(len(row.want), 1) || slices.ContainsFunc(row.want, func(part string) bool { return !strings.Contains(told[0], part) }) {
					t.Errorf("told %q, want %q", told, row.want)
				}
				if row.want == nil && (last.State != quorum.Pass || len(last.Hosts) != len(c.Spec.Hosts)) {
					t.Errorf("its metrics would say %s of %d hosts: %q", last.State, len(last.Hosts), last.Problems)
				}
			})
		})
	}
}

func TestAMasterTellsOfBackupsThatFail(t *testing.T) {
	t.Parallel()
	c := withLog(false)
	start := scenario.WithSchedule(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Host("cp-1").Put(templates.BackupStatePath, 0o600, `{"error":"no space left on device"}`)
		told, _ := watchFrom(t, w, c, 16*time.Minute)
		want := "warning backup-failing | cp-1: scheduled backups: no space left on device | journalctl"
		if !slices.ContainsFunc(told, func(text string) bool { return strings.HasPrefix(text, want) }) {
			t.Errorf("told %q", told)
		}
	})
}

func TestOnlyAMasterWithForeignDataShutsItsClientsOut(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	for name, row := range map[string]struct {
		fault func(*sim.World)
		want  string
	}{
		"a healthy cluster": {func(*sim.World) {}, ""},
		"lost quorum":       {func(w *sim.World) { w.Destroy("cp-2"); w.Destroy("cp-3") }, ""},
		"a restore by hand": {func(w *sim.World) { w.Host("cp-1").RestoreAlone() }, "cp-1"},
		"on another master": {func(w *sim.World) { w.Host("cp-3").RestoreAlone() }, "cp-3"},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				row.fault(w)
				fenced := ""
				for _, ih := range c.ControlPlanes() {
					if !w.Host(ih.Name).Off() && isFenced(t, w, c, ih) {
						fenced += ih.Name
					}
				}
				if fenced != row.want {
					t.Errorf("fenced: %q, want %q", fenced, row.want)
				}
			})
		})
	}
}

// isFenced runs a master's guard for three rounds.
func isFenced(t *testing.T, w *sim.World, c *inventory.Cluster, ih inventory.Host) (was bool) {
	ctx, cancel := context.WithTimeout(w.Begin(t.Context(), nil), 3*watch.Period)
	defer cancel()
	master, err := w.Dial(ctx, c, ih, "")
	if err != nil {
		t.Fatal(err)
	}
	is := false
	watch.Guard(ctx, watch.Options{Master: master, Tell: func(string) {}, Fence: func(_ context.Context, address string, closed bool) error {
		if is, was = closed, was || closed; address != ih.IP().String() {
			t.Errorf("%s has the address %s", ih.Name, address)
		}
		return nil
	}}, func() {})
	if is {
		t.Errorf("the fence of %s has outlasted its process", ih.Name)
	}
	return was
}
