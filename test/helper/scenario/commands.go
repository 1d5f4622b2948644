package scenario

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/provision/workflow/reset"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// RunWorkflow runs any workflow and returns its tally and notices.
func RunWorkflow(
	ctx context.Context, w *sim.World, c *inventory.Cluster, what session.Workflow, cut *sim.Cut,
) (phase.Tally, string, error) {
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, "", w.Dial)
	defer s.Close()
	var said strings.Builder
	run := phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Notice {
			fmt.Fprintln(&said, e.Message)
		}
	}}
	err := what.Run(ctx, s, nil, &run)
	return run.Tally(), said.String(), err
}

// ApplyAll runs `ha-install apply`. cut and say may be nil.
func ApplyAll(
	ctx context.Context, w *sim.World, c *inventory.Cluster,
	dir string, cut *sim.Cut, say func(phase.Event),
) (phase.Tally, error) {
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	run := phase.Runner{Events: say}
	err := apply.Workflow(apply.Options{}).Run(ctx, s, nil, &run)
	return run.Tally(), err
}

// MustApply runs apply and fails the test on an error.
func MustApply(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) {
	t.Helper()
	if _, err := ApplyAll(context.Background(), w, c, dir, nil, nil); err != nil {
		t.Fatal(err)
	}
}

// ApplyChanges runs apply and returns the IDs of the phases that changed something.
func ApplyChanges(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string) ([]string, error) {
	var ids []string
	_, err := ApplyAll(ctx, w, c, dir, nil, func(e phase.Event) {
		if e.Kind == phase.Finished {
			ids = append(ids, phase.Phase{Name: e.Phase, Host: e.Host}.ID())
		}
	})
	slices.Sort(ids)
	return slices.Compact(ids), err
}

// Prepare runs the part of apply that needs no kubeadm. cut may be nil.
func Prepare(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, cut *sim.Cut) (phase.Tally, error) {
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	all := apply.Workflow(apply.Options{})
	beforeInit := session.Workflow{Verb: all.Verb, Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		job, err := all.Open(ctx, s)
		return session.Job{Begin: job.Begin, Stages: func() []phase.Stage { return untilInit(job.Stages()) }}, err
	}}
	var run phase.Runner
	err := beforeInit.Run(ctx, s, nil, &run)
	return run.Tally(), err
}

func untilInit(stages []phase.Stage) []phase.Stage {
	for i, s := range stages {
		if len(s.Phases) > 0 && s.Phases[0].Name == "init" {
			s.Phases = slices.DeleteFunc(s.Phases, func(p phase.Phase) bool { return p.Name != "images" })
			return append(stages[:i], s)
		}
	}
	return stages
}

// UpgradeAll runs `ha-install upgrade` with default options. cut may be nil.
func UpgradeAll(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, cut *sim.Cut) (phase.Tally, error) {
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	var run phase.Runner
	err := upgrade.Workflow(upgrade.Options{Backup: BackupsIn(w)}).Run(ctx, s, nil, &run)
	return run.Tally(), err
}

// UpgradeWith runs `ha-install upgrade` with the given options.
func UpgradeWith(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, o upgrade.Options) error {
	ctx = w.Begin(ctx, nil)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	return upgrade.Workflow(o).Run(ctx, s, nil, &phase.Runner{})
}

// MustUpgrade runs an upgrade and fails the test unless it completes cleanly.
func MustUpgrade(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) {
	t.Helper()
	if _, err := UpgradeAll(t.Context(), w, WithoutCA(c), dir, nil); err != nil {
		t.Fatal(err)
	}
	if bad := append(w.Violations(), NotUpgraded(w, c)...); len(bad) > 0 {
		t.Errorf("%q", bad)
	}
}

// RenewAll runs `ha-install certs renew`. cut may be nil.
func RenewAll(ctx context.Context, w *sim.World, c *inventory.Cluster, o renew.Options, cut *sim.Cut) (phase.Tally, error) {
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, "", w.Dial)
	defer s.Close()
	var run phase.Runner
	err := renew.Workflow(o).Run(ctx, s, nil, &run)
	return run.Tally(), err
}

// Month is the tests' warning period for expiring certificates.
const Month = 30 * 24 * time.Hour

// CertificatesOf collects the certificate report while the hosts in away are unreachable.
func CertificatesOf(ctx context.Context, w *sim.World, c *inventory.Cluster, away ...string) status.Certificates {
	ctx = w.Begin(ctx, nil)
	s := session.Connect(ctx, c, "", func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, base string) (host.Host, error) {
		if slices.Contains(away, ih.Name) {
			return nil, &host.UnreachableError{Host: ih.Name, Address: ih.Address, Err: context.DeadlineExceeded}
		}
		return w.Dial(ctx, c, ih, base)
	})
	defer s.Close()
	return status.CollectCertificates(ctx, s, Month)
}

// Warnings returns those of `ha-install status`.
func Warnings(ctx context.Context, w *sim.World, c *inventory.Cluster) string {
	ctx = w.Begin(ctx, nil)
	s := session.ConnectAsync(ctx, c, "", w.Dial)
	defer s.Close()
	return strings.Join(status.Collect(ctx, s).Warnings, "\n")
}

// RemoveHost runs `ha-install remove --force`. cut may be nil.
func RemoveHost(
	ctx context.Context, w *sim.World, c *inventory.Cluster, o members.RemoveOptions, cut *sim.Cut,
) (phase.Tally, error) {
	w.MayLeave = []string{o.Host}
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, "", w.Dial)
	defer s.Close()
	var run phase.Runner
	o.Backup = BackupsIn(w)
	err := members.Remove(o).Run(ctx, s, nil, &run)
	return run.Tally(), err
}

// RemoveDead runs `ha-install remove --dead`. cut may be nil.
func RemoveDead(
	ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, dead []string, cut *sim.Cut,
) (phase.Tally, error) {
	target, o, err := members.RemoveDeadTarget(c, dead)
	if err != nil {
		return phase.Tally{}, err
	}
	return runReplace(ctx, w, target, dir, o, cut)
}

// ReplaceHost runs `ha-install replace` for one master. with may be "" and cut nil.
func ReplaceHost(
	ctx context.Context, w *sim.World, c *inventory.Cluster, dir, lost, with string, cut *sim.Cut,
) (phase.Tally, error) {
	return ReplaceHosts(ctx, w, c, dir, []string{lost}, NameList(with), cut)
}

// NameList returns a list of one name, or an empty list for "".
func NameList(name string) []string { return strings.Fields(name) }

// ReplaceHosts runs `ha-install replace`. with and cut may be nil.
func ReplaceHosts(
	ctx context.Context, w *sim.World, c *inventory.Cluster,
	dir string, lost, with []string, cut *sim.Cut,
) (phase.Tally, error) {
	target, o, err := members.ReplaceTarget(c, lost, with)
	if err != nil {
		return phase.Tally{}, err
	}
	return runReplace(ctx, w, target, dir, o, cut)
}

// runReplace runs the workflow that replace and remove --dead share.
func runReplace(
	ctx context.Context, w *sim.World, target *inventory.Cluster,
	dir string, o members.ReplaceOptions, cut *sim.Cut,
) (phase.Tally, error) {
	w.MayLeave = inventory.HostNames(o.Lost)
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, target, dir, w.Dial)
	defer s.Close()
	var run phase.Runner
	o.Backup = BackupsIn(w)
	err := members.Replace(o).Run(ctx, s, nil, &run)
	return run.Tally(), err
}

// BackUp runs `ha-install backup create`. cut and say may be nil.
func BackUp(
	ctx context.Context, w *sim.World, c *inventory.Cluster,
	o snapshot.Options, cut *sim.Cut, say func(phase.Event),
) (snapshot.Result, error) {
	ctx = w.Begin(ctx, cut)
	s := session.ConnectAsync(ctx, c, "", w.Dial)
	defer s.Close()
	return snapshot.Take(ctx, s, o, &phase.Runner{Events: say})
}

// RestoreAll runs `ha-install restore`. cut and say may be nil.
func RestoreAll(
	ctx context.Context, w *sim.World, c *inventory.Cluster,
	dir string, o restore.Options, cut *sim.Cut, say func(phase.Event),
) (phase.Tally, error) {
	w.MayLoseQuorum = true
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	o.Backup = BackupsIn(w)
	run := phase.Runner{Events: say}
	err := restore.Workflow(o).Run(ctx, s, nil, &run)
	return run.Tally(), err
}

// KillRestoreAt runs a restore and kills it when the named phase starts.
func KillRestoreAt(t *testing.T, w *sim.World, c *inventory.Cluster, dir, from, name string) {
	t.Helper()
	w.Slow = true
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	_, err := RestoreAll(ctx, w, c, dir, restore.Options{From: from}, nil, func(e phase.Event) {
		if e.Kind == phase.Started && e.Phase == name {
			kill()
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("it was not killed at %s: %v", name, err)
	}
}

// RecoverAll runs `ha-install recover`. cut and say may be nil.
func RecoverAll(
	ctx context.Context, w *sim.World, c *inventory.Cluster,
	dir string, dial session.Dial, o recovery.Options, cut *sim.Cut, say func(phase.Event),
) (phase.Tally, error) {
	w.MayLoseQuorum = true
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, dir, dial)
	defer s.Close()
	if o.Backup.Directory == "" {
		o.Backup = BackupsIn(w)
	}
	run := phase.Runner{Events: say}
	err := recovery.Workflow(o).Run(ctx, s, nil, &run)
	return run.Tally(), err
}

// OnlyCP1Survives declares every master but cp-1 lost.
var OnlyCP1Survives = recovery.Options{Lost: []string{"cp-2", "cp-3"}}

// ResetAll runs `ha-install reset` with default options. cut may be nil.
func ResetAll(ctx context.Context, w *sim.World, c *inventory.Cluster, cut *sim.Cut) error {
	_, err := ResetWith(ctx, w, c, reset.Options{Backup: BackupsIn(w)}, cut)
	return err
}

// ResetBelow is ResetAll with a backup below dir. That outlasts the world, because the run that finishes a killed
// reset needs its backup.
func ResetBelow(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, cut *sim.Cut) error {
	backups, err := os.MkdirTemp(dir, "backups")
	if err == nil {
		_, err = ResetWith(ctx, w, c, reset.Options{Backup: snapshot.Options{Directory: backups}}, cut)
	}
	return err
}

// ResetWith runs `ha-install reset` and returns its notices.
func ResetWith(
	ctx context.Context, w *sim.World, c *inventory.Cluster, o reset.Options, cut *sim.Cut,
) (said string, err error) {
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, "", w.Dial)
	defer s.Close()
	s.Operation.Operator = "ops@laptop"
	err = reset.Workflow(o).Run(ctx, s, nil, &phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Notice {
			said += e.Message + "\n"
		}
	}})

	return said, err
}

// DrillAll runs `ha-install drill` with the named scenarios, or all if there are no names.
func DrillAll(
	ctx context.Context, w *sim.World, c *inventory.Cluster,
	dir string, run *phase.Runner, names ...string,
) (drill.Report, error) {
	scenarios, err := drill.Select(names)
	if err != nil {
		return drill.Report{}, err
	}
	return Drill(ctx, w, c, dir, run, scenarios...)
}

// Drill is DrillAll for any scenarios.
func Drill(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, run *phase.Runner, scenarios ...drill.Scenario) (drill.Report, error) {
	ctx = w.Begin(ctx, nil)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	return drill.Run(ctx, s, drill.Options{Scenarios: scenarios, Thresholds: drill.Defaults(), Rate: 4}, run)
}
