package provision_test

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// restartingVerbs are those with --accept-outage. All but the upgrade keep the cluster's version.
func restartingVerbs(backups snapshot.Options) map[string]session.Workflow {
	return map[string]session.Workflow{
		"upgrade":     upgrade.Workflow(upgrade.Options{Backup: backups}),
		"reboot":      reboot.Workflow(reboot.Options{Timeout: reboot.DefaultTimeout}),
		"certs renew": renew.Workflow(renew.Options{All: true}),
		"rotate-ca":   rotate.Workflow(rotate.Options{}),
		"secrets":     rotate.EncryptionKey(rotate.KeyOptions{}),
		"tokens":      rotate.ServiceAccountKey(rotate.KeyOptions{}),
	}
}

func runIn(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, verb session.Workflow, cut *sim.Cut) error {
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, scenario.WithoutCA(c), dir, w.Dial)
	defer func() { _ = s.Close() }()
	return verb.Run(ctx, s, nil, &phase.Runner{})
}

// startFor returns the state from which the verb takes a cluster to c.
func startFor(t *testing.T, verb string, c *inventory.Cluster) *sim.State {
	if verb == "upgrade" {
		return scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	}
	return scenario.InstalledState(t, c, c)
}

func oneMachine() *inventory.Cluster {
	return scenario.WithoutHosts(clusters.BalancedLocally(clusters.Prod()), []string{"cp-2", "cp-3", "w-1"})
}

func TestAnOnlyMasterRestartsOnlyWithConsentAndABackup(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	for _, c := range []*inventory.Cluster{oneMachine(), scenario.WithoutHosts(clusters.Prod(), []string{"cp-2", "cp-3"})} {
		for name := range restartingVerbs(snapshot.Options{}) {
			t.Run(fmt.Sprint(name, " of ", len(c.Nodes())), func(t *testing.T) {
				start := startFor(t, name, c)
				fakeclock.Run(t, func(t *testing.T) {
					w := start.SlowWorld(t, c)
					w.MayRotateCA = true
					verb, before := restartingVerbs(scenario.BackupsIn(w))[name], w.Snapshot(nil)
					if err := runIn(t.Context(), w, c, dir, verb, nil); !strings.Contains(fmt.Sprint(err), "with --accept-outage") || w.Snapshot(nil) != before {
						t.Fatalf("want a refusal without a change, got %v", err)
					}
					verb.Outage = snapshot.BeforeOutage(snapshot.Options{Directory: filepath.Join(dir, "bundle.tar")})
					plan, err := scenario.PlanBy(t.Context(), t, w, scenario.WithoutCA(c), dir, func(ctx context.Context, s *session.Session) (session.Plan, error) { return verb.Plan(ctx, s, nil) })
					if err != nil || !strings.Contains(fmt.Sprint(plan.Steps), "IS DOWN until cp-1") {
						t.Errorf("the plan does not announce the outage: %v", err)
					}
					if drains := slices.Contains(scenario.InState(plan, phase.ToChange), "cp-1: drain"); drains != (len(c.Nodes()) > 1 && (name == "upgrade" || name == "reboot")) {
						t.Errorf("the plan drains the master: %t", drains)
					}
					if err := runIn(t.Context(), w, c, dir, verb, nil); err == nil || len(w.Violations()) > 0 {
						t.Fatalf("without a place for the backup: %v, %q", err, w.Violations())
					}
					backups := t.TempDir()
					w.MayLoseQuorum, verb.Outage = true, snapshot.BeforeOutage(snapshot.Options{Directory: backups})
					err = runIn(t.Context(), w, c, dir, verb, nil)
					taken, _ := filepath.Glob(filepath.Join(backups, "*", "*", "snapshot.db"))
					if wrong := strings.Join(w.Violations(), "; ") + scenario.Unfinished(w, c); err != nil || len(taken) != 1 || wrong != "" {
						t.Errorf("%v; %d backups; %s", err, len(taken), wrong)
					}
				})
			})
		}
	}
}

func TestConsentToAnOutageCostsNoLargerClusterItsQuorum(t *testing.T) {
	t.Parallel()
	c, dir := scenario.WithoutHosts(clusters.Prod(), []string{"cp-3"}), scenario.BaseDirs(t)[0]
	for name := range restartingVerbs(snapshot.Options{}) {
		start := startFor(t, name, c)
		for _, file := range []*inventory.Cluster{c, inventory.WithoutHost(c, "cp-2")} {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				verb := restartingVerbs(scenario.BackupsIn(w))[name]
				verb.Outage = &session.Outage{}
				if err := runIn(t.Context(), w, file, dir, verb, nil); err == nil || len(w.Violations()) > 0 {
					t.Errorf("%s with %d of two masters listed: %v, %q", name, len(file.ControlPlanes()), err, w.Violations())
				}
			})
		}
	}
}

func TestAnOnlyMasterStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dir := oneMachine(), scenario.BaseDirs(t)[0]
	for _, name := range []string{"upgrade", "reboot"} {
		f := scenario.Workflow{
			Name: name + " of one machine", Cluster: c, Start: startFor(t, name, c),
			// The steps cluster-config and cluster-addon follow the outage, and are the same with any number of masters.
			About: func(c sim.Call) bool { return scenario.NotTheLock(c) && !strings.Contains(c.Name, " of cluster-") },
			Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
				verb := restartingVerbs(scenario.BackupsIn(w))[name]
				w.MayLoseQuorum, verb.Outage = true, &session.Outage{}
				return runIn(ctx, w, c, dir, verb, cut)
			},
			Wrong: func(w *sim.World) string {
				if api, kubelet := w.Host("cp-1").Runs(); api != clusters.WantedVersion || kubelet != api || name == "reboot" && w.Host("cp-1").Boots() == 0 {
					return fmt.Sprintf("it runs %s and %s after %d boots", api, kubelet, w.Host("cp-1").Boots())
				}
				return scenario.Unfinished(w, c)
			},
		}
		t.Run(name, f.Everywhere)
		f.InjectFaults(t, func(trace []sim.Call) []sim.Cut { return scenario.FaultsOf(trace)[sim.KillsStep] })
	}
}

func TestAnOnlyMasterPassesTwoMinorsAndTheEtcdStep(t *testing.T) {
	t.Parallel()
	c, dir := oneMachine(), scenario.BaseDirs(t)[0]
	start, newest := startFor(t, "upgrade", c), scenario.WithEtcd37(t, c, dir, "3.6.18-0")
	fakeclock.Run(t, func(t *testing.T) {
		w := start.SlowWorld(t, newest)
		w.Host("cp-1").Images["registry.k8s.io/etcd:"+sim.OldEtcd] = "sha256:0" // the minor on the way brings that etcd
		verb := upgrade.Workflow(upgrade.Options{Backup: scenario.BackupsIn(w), Via: []string{filepath.Join(dir, "bundle.tar")}})
		w.MayLoseQuorum, verb.Outage = true, &session.Outage{}
		err := runIn(t.Context(), w, newest, dir, verb, nil)
		if api, _ := w.Host("cp-1").Runs(); err != nil || api != newest.Spec.Kubernetes.Version || len(w.Violations()) > 0 {
			t.Errorf("it runs %s: %v, %q", api, err, w.Violations())
		}
	})
}
