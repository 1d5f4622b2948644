package recovery_test

import (
	"context"
	"errors"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// heavy is a cluster with ballast, and an operator whose line is counted. A compressed copy counts 0.5.
type heavy struct {
	t       *testing.T
	w       *sim.World
	c       *inventory.Cluster
	base    string
	dial    session.Dial
	connect func(context.Context, *inventory.Cluster, string, session.Dial) *session.Session
	backups snapshot.Options
}

// crossing is what one run has sent over the line, in copies.
type crossing struct {
	until map[string]float64 // the start of each phase
	all   float64
	said  string
	err   error
}

func onHeavyCluster(t *testing.T, test func(*testing.T, *heavy)) {
	t.Helper()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.MayLoseQuorum, w.SnapshotObjects = true, true
		scenario.AddBallast(w, c)
		test(t, &heavy{t, w, scenario.WithoutCA(c), dirs[0], w.Dial, session.Connect, snapshot.Options{Directory: t.TempDir()}})
		if bad := w.Violations(); len(bad) > 0 {
			t.Errorf("%q", bad)
		}
	})
}

func (h *heavy) counted(cut *sim.Cut, do func(context.Context, *session.Session, *phase.Runner) error) crossing {
	var line scenario.Line
	ctx := h.w.Begin(h.t.Context(), cut)
	s := h.connect(ctx, h.c, h.base, line.Over(h.dial))
	defer s.Close()
	got := crossing{until: map[string]float64{}}
	got.err = do(ctx, s, &phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Started {
			got.until[e.Phase] = line.Copies()
		}
		if e.Kind == phase.Notice {
			got.said += e.Message + "\n"
		}
	}})
	got.all = line.Copies()
	if cut == nil && got.err != nil || cut != nil && !h.w.CutReached() {
		h.t.Fatalf("%v: %v\n%s", cut, got.err, got.said)
	}
	return got
}

func (h *heavy) run(what session.Workflow, cut *sim.Cut) crossing {
	return h.counted(cut, func(ctx context.Context, s *session.Session, run *phase.Runner) error {
		return what.Run(ctx, s, nil, run)
	})
}

func (h *heavy) create(cut *sim.Cut) (made snapshot.Result, got crossing) {
	h.connect = session.ConnectAsync // as the verb does
	defer func() { h.connect = session.Connect }()
	got = h.counted(cut, func(ctx context.Context, s *session.Session, run *phase.Runner) (err error) {
		made, err = snapshot.Take(ctx, s, h.backups, run)
		return err
	})
	h.w.Write() // the next backup has other data, and another name
	time.Sleep(time.Second)
	return made, got
}

func (h *heavy) restore(from string) session.Workflow {
	return restore.Workflow(restore.Options{From: from, Backup: h.backups})
}

// change is a workflow that backs up, and then does one thing.
func (h *heavy) change(do func() error) session.Workflow {
	return session.Workflow{Verb: "upgrade", Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		return session.Job{Stages: func() []phase.Stage {
			change := phase.Phase{Name: "change", Do: func(context.Context) error { return do() }}
			return []phase.Stage{phase.Chain(snapshot.KeepBackup(s, h.backups, "a change", nil), change)}
		}}, nil
	}}
}

func nothing() error { return nil }

// moveTo turns a local backup into a scheduled one on a master, and returns its directory there.
func (h *heavy) moveTo(master, local string) string {
	dir := path.Join(templates.BackupDir, "prod", filepath.Base(local))
	for _, name := range backup.Read(local).Manifest.Parts() {
		content, err := os.ReadFile(filepath.Join(local, name))
		if err != nil {
			h.t.Fatal(err)
		}
		h.w.Host(master).Put(path.Join(dir, name), 0o600, string(content))
	}
	if err := os.RemoveAll(local); err != nil {
		h.t.Fatal(err)
	}
	return dir
}

func (h *heavy) damage(master, dir string) {
	content := slices.Clone(h.w.Host(master).Files[path.Join(dir, backup.SnapshotFile)].Content)
	content[len(content)/2]++
	h.w.Host(master).Put(path.Join(dir, backup.SnapshotFile), 0o600, string(content))
}

// want checks that a figure is within a tenth of a copy above the least that must cross.
func (h *heavy) want(what string, got, least float64) {
	h.t.Helper()
	if got < least || got > least+0.1 {
		h.t.Errorf("%s: %.2f copies have crossed the line, want %.2f", what, got, least)
	}
}

// wantBackups checks this machine's backups, and that the masters have nothing left.
func (h *heavy) wantBackups(n int) {
	h.t.Helper()
	all, err := backup.In(h.backups.Directory, "prod").List()
	if err != nil || len(all) != n {
		h.t.Fatalf("%d backups, want %d: %v", len(all), n, err)
	}
	for _, e := range all {
		if r, err := backup.Verify(h.t.Context(), e.Path, backup.Expected{}); err != nil || !r.Whole {
			h.t.Errorf("%v: %v", r.Err(), err)
		}
	}
	for _, ih := range h.c.ControlPlanes() {
		for p := range h.w.Host(ih.Name).Files {
			if strings.HasPrefix(p, sim.KeptDir) || strings.Contains(p, "/transit") || strings.Contains(p, "/shared/") {
				h.t.Errorf("%s still has %s", ih.Name, p)
			}
		}
	}
}

func (h *heavy) calls(name string) (n int) {
	for _, call := range h.w.Trace() {
		if call.Name == name {
			n++
		}
	}
	return n
}

// follower returns the master whose member gives the snapshots.
func (h *heavy) follower() string {
	if h.w.Leader() == "cp-1" {
		return "cp-2"
	}
	return "cp-1"
}

func (h *heavy) loseAllButCP1() recovery.Options {
	scenario.LoseMasters(h.w, "cp-2", "cp-3")
	h.dial = scenario.DialOnlyMasters(h.w, "cp-1")
	return recovery.Options{Lost: []string{"cp-2", "cp-3"}, Backup: h.backups}
}

func TestLineOfASurvivor(t *testing.T) {
	t.Parallel()
	for _, rebooted := range []bool{false, true} {
		onHeavyCluster(t, func(t *testing.T, h *heavy) {
			o := h.loseAllButCP1()
			if rebooted {
				h.w.Reboot("cp-1")
			}
			got := h.run(recovery.Workflow(o), nil)
			h.want("before the API is back", got.until["start-controllers"], 0)
			h.want("in all", got.all, 0.5)
			h.wantBackups(1)
			if bad := scenario.NotRecovered(h.w); bad != "" || !strings.Contains(got.said, "link     no data crosses it before the API is back") {
				t.Errorf("%s\n%s", bad, got.said)
			}
		})
	}
}

func TestLineOfASurvivorWithoutPerl(t *testing.T) {
	t.Parallel()
	onHeavyCluster(t, func(t *testing.T, h *heavy) {
		o := h.loseAllButCP1()
		h.w.Host("cp-1").Minimal = true
		got := h.run(recovery.Workflow(o), nil)
		h.want("there and back", got.until["start-controllers"], 2*0.5)
		h.wantBackups(1)
		if !strings.Contains(got.said, "link     cp-1 has no perl, so its snapshot crosses it twice") {
			t.Error(got.said)
		}
	})
}

func TestLineOfARecoveryFromABackupOnAMaster(t *testing.T) {
	t.Parallel()
	onHeavyCluster(t, func(t *testing.T, h *heavy) {
		older, _ := h.create(nil)
		intact := h.moveTo("cp-1", older.Path)
		newer, _ := h.create(nil)
		h.damage("cp-1", h.moveTo("cp-1", newer.Path))
		o := h.loseAllButCP1()
		h.w.LoseData("cp-1")
		got := h.run(recovery.Workflow(o), nil)
		h.want("in all", got.all, 0)
		if bad := scenario.NotRecovered(h.w); bad != "" || !strings.Contains(got.said, "restored  masters://"+intact) {
			t.Errorf("%s\n%s", bad, got.said)
		}
	})
}

func TestLineOfARestore(t *testing.T) {
	t.Parallel()
	for says, row := range map[string]struct {
		onMaster, firewalled bool
		before               float64
	}{
		"from this machine":                {before: 0.5},
		"from a master":                    {onMaster: true},
		"behind firewalls":                 {firewalled: true, before: 4 * 0.5}, // the current data comes first, too
		"from a master, through this host": {onMaster: true, firewalled: true, before: 5 * 0.5},
	} {
		onHeavyCluster(t, func(t *testing.T, h *heavy) {
			made, _ := h.create(nil)
			from, backups := made.Path, 2
			if row.onMaster {
				from, backups = "masters://"+h.moveTo("cp-3", made.Path), 1
			}
			for _, ih := range h.c.ControlPlanes() {
				if row.firewalled {
					h.w.Host(ih.Name).Put(sim.BlocksSoftware, 0o600, "")
				}
			}
			h.want(says, h.run(h.restore(from), nil).until["start-controllers"], row.before)
			h.wantBackups(backups)
			if bad := scenario.NotRestored(h.w, h.c); bad != "" {
				t.Errorf("%s: %s", says, bad)
			}
		})
	}
}

func TestLineOfARefusedBackupOnAMaster(t *testing.T) {
	t.Parallel()
	onHeavyCluster(t, func(t *testing.T, h *heavy) {
		made, _ := h.create(nil)
		dir := h.moveTo("cp-2", made.Path)
		plan := func() (said string, err error) {
			h.want("a plan", h.counted(nil, func(ctx context.Context, s *session.Session, _ *phase.Runner) error {
				_, err = h.restore(path.Base(dir)).Plan(ctx, s, func(text string) { said += text })
				return nil
			}).all, 0)
			return said, err
		}
		if said, err := plan(); err != nil || !strings.Contains(said, "this machine sends no data") || !strings.Contains(said, "for about 30 seconds") {
			t.Errorf("%v\n%s", err, said)
		}
		h.damage("cp-2", dir)
		if _, err := plan(); !errors.As(err, new(*backup.DamagedError)) {
			t.Errorf("a damaged one: %v", err)
		}
	})
}

func TestLineOfAKilledRestore(t *testing.T) {
	t.Parallel()
	onHeavyCluster(t, func(t *testing.T, h *heavy) {
		made, _ := h.create(nil)
		h.run(h.restore(made.Path), &sim.Cut{Host: "cp-1", Name: "bash ... receive piece", Nth: 17})
		second := h.run(h.restore(made.Path), &sim.Cut{Host: "cp-2", Name: "bash ... unseal", Nth: 3})
		h.want("the rest of the upload", second.all, 0.25)
		third := h.run(h.restore(made.Path), nil)
		h.want("the rest between the masters", third.until["start-controllers"], 0)
		if !strings.Contains(third.said, "cp-2 fetches the snapshot from cp-1: it continues at 4") || h.calls("bash ... save") > 0 {
			t.Errorf("%d snapshots\n%s", h.calls("bash ... save"), third.said)
		}
		h.wantBackups(2)
	})
}

func TestLineOfBackupCreate(t *testing.T) {
	t.Parallel()
	onHeavyCluster(t, func(t *testing.T, h *heavy) {
		_, whole := h.create(nil)
		h.want("undisturbed", whole.all, 0.5)
		h.create(&sim.Cut{Host: h.follower(), Name: "bash ... send piece", Nth: 9})
		_, rest := h.create(nil)
		h.want("after a kill", rest.all, 0.25)
		_, again := h.create(&sim.Cut{Host: h.follower(), Name: "bash ... send piece", Nth: 9, Fault: sim.Disconnects})
		h.want("with a lost connection", again.all, 0.5)
		h.w.Host(h.follower()).Filled = 30<<20 - 1<<10
		_, streamed := h.create(nil)
		h.want("without space on the master", streamed.all, 1)
		h.wantBackups(4)
	})
}

func TestLineOfAChange(t *testing.T) {
	t.Parallel()
	onHeavyCluster(t, func(t *testing.T, h *heavy) {
		other := map[string]string{"cp-1": "cp-2", "cp-2": "cp-1"}[h.follower()]
		h.run(h.change(nothing), &sim.Cut{Host: other, Name: "bash ... unseal", Nth: 3})
		second := h.run(h.change(nothing), &sim.Cut{Host: "cp-1", Name: "bash ... send piece", Nth: 9})
		h.want("before the change", second.until["change"], 0)
		if !strings.Contains(second.said, "it continues at 4") || !strings.Contains(second.said, "on cp-1 and cp-2") {
			t.Error(second.said)
		}
		h.want("the rest of the backup", h.run(h.change(nothing), nil).all, 0.25)
		h.wantBackups(1)

		broken := errors.New("it broke")
		h.counted(nil, func(ctx context.Context, s *session.Session, run *phase.Runner) error {
			if err := h.change(func() error { return broken }).Run(ctx, s, nil, run); !errors.Is(err, broken) {
				t.Errorf("a change that fails: %v", err)
			}
			return nil
		})
		h.want("after a failure, which has fetched it", h.run(h.change(nothing), nil).all, 0)
		h.wantBackups(2)
	})
}

func TestLineOfBackupsThatAreLeft(t *testing.T) {
	t.Parallel()
	onHeavyCluster(t, func(t *testing.T, h *heavy) {
		h.backups.LeaveOnMasters = true
		for range 3 {
			h.want("a change", h.run(h.change(nothing), nil).all, 0)
		}
		left := h.w.KeptBackups()
		if len(left) != 2 {
			t.Fatalf("the masters have %q", left)
		}
		h.want("a restore of the older one", h.run(h.restore(path.Base(left[0])), nil).all, 0)
		if bad := scenario.NotRestored(h.w, h.c); bad != "" {
			t.Error(bad)
		}
	})
}
