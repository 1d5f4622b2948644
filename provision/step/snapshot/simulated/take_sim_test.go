package simulated

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestBackupOfAClusterChangesNothing(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	seal, identity := scenario.NewSeal(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		before := w.Snapshot(nil)
		o := snapshot.Options{Directory: t.TempDir(), Seal: seal}
		b, err := scenario.BackUp(t.Context(), w, c, o, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		if bad := scenario.BackupProblems(t.Context(), o.Directory, 1, identity); bad != "" {
			t.Error(bad)
		}
		m := b.Manifest
		if m.From == "" || m.Leader || !m.Quorum || m.KubernetesVersion != "v1.36.3" || m.CASHA256 != scenario.FingerprintOn(w.Host("cp-1")) || len(m.Members) != 3 || m.Snapshot.Hash == nil {
			t.Errorf("%+v", m)
		}
		for _, call := range w.Trace() {
			if call.Writes && !slices.Contains([]string{"bash ... save", "bash ... send", "bash ... remove"}, call.Name) {
				t.Errorf("%s was changed by %q", call.Host, call.Name)
			}
		}
		if after := w.Snapshot(nil); after != before {
			t.Errorf("hosts were changed:\n%s", after)
		}
	})
}

// Nothing can keep an identity here: the masters have none, and the run has no keychain.
func TestBackupWithoutKeysWarns(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		for _, ih := range c.ControlPlanes() {
			delete(w.Host(ih.Name).Files, backup.IdentityPath)
		}
		var said []string
		b, err := scenario.BackUp(t.Context(), w, c, snapshot.Options{Directory: t.TempDir()}, nil, func(e phase.Event) { said = append(said, e.Message) })
		if err != nil {
			t.Fatal(err)
		}
		if b.Manifest.Keys != nil || !slices.Contains(said, snapshot.NoKeysWarning) || b.Manifest.CASHA256 != scenario.FingerprintOn(w.Host("cp-1")) {
			t.Errorf("keys %+v, said %q", b.Manifest.Keys, said)
		}
		if _, err := os.Stat(filepath.Join(b.Path, backup.KeysFile)); !os.IsNotExist(err) {
			t.Errorf("the archive: %v", err)
		}
	})
}

func TestBackupWithoutQuorumIsLabelled(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	seal, identity := scenario.NewSeal(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.MayLoseQuorum = true
		for _, name := range []string{"cp-1", "cp-3"} {
			w.Host(name).EtcdDown = true
		}
		var said []string
		o := snapshot.Options{Directory: t.TempDir(), Seal: seal}
		b, err := scenario.BackUp(t.Context(), w, c, o, nil, func(e phase.Event) { said = append(said, e.Message) })
		if err != nil {
			t.Fatal(err)
		}
		if m := b.Manifest; m.Quorum || m.Verdict.HasQuorum() || m.From != "cp-2" || !strings.Contains(b.String(), "WITHOUT QUORUM") {
			t.Errorf("%+v", m)
		}
		if !strings.Contains(strings.Join(said, "\n"), "the latest acknowledged writes may be missing") {
			t.Errorf("missing warning: %q", said)
		}
		if bad := scenario.BackupProblems(t.Context(), o.Directory, 1, identity); bad != "" {
			t.Error(bad)
		}
	})
}

// TestBackupThroughEveryFault injects a fault at each call. The backup either completes, or
// fails and leaves earlier backups intact. The next backup succeeds.
func TestBackupThroughEveryFault(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	seal, identity := scenario.NewSeal(t)
	var trace []sim.Call
	var from string
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		b, err := scenario.BackUp(t.Context(), w, c, snapshot.Options{Directory: t.TempDir(), Seal: seal}, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		trace, from = w.Trace(), b.Manifest.From
	})
	all, _ := scenario.Everywhere()
	tried, others, failed := 0, 0, 0
	for _, call := range trace {
		transfers := strings.HasPrefix(call.Name, "bash ... ")
		if !transfers && (call.Nth > 1 || tried%9 != 0 && !all) {
			tried++
			continue
		}
		for _, f := range []sim.Fault{sim.Dies, sim.Fails, sim.Disconnects, sim.Reboots, sim.EtcdDies, sim.Isolates} {
			cut := sim.Cut{Host: call.Host, Name: call.Name, Nth: call.Nth, When: sim.Before, Fault: f}
			tried++
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				o := snapshot.Options{Directory: t.TempDir(), Seal: seal}
				if _, err := scenario.BackUp(t.Context(), w, c, o, nil, nil); err != nil {
					t.Fatal(err)
				}
				want := 2
				var sent *phase.Transfer
				b, err := scenario.BackUp(t.Context(), w, c, o, &cut, func(e phase.Event) {
					if e.Kind == phase.Finished && e.Phase == "snapshot" {
						sent = e.Transfer
					}
				})
				if err == nil && (sent == nil || sent.Total > 1<<20) { // the size that a single member announced
					t.Errorf("%s: %+v", cut, sent)
				}
				switch {
				case err != nil && f != sim.Dies:
					failed++
					t.Errorf("%s: %v", cut, err)
				case err != nil:
					want = 1
				case transfers && b.Manifest.From != from:
					others++
				}
				if bad := scenario.BackupProblems(t.Context(), o.Directory, want, identity); bad != "" {
					t.Errorf("%s: %s", cut, bad)
				}
				w.WaitForHosts()
				if _, err := scenario.BackUp(t.Context(), w, c, o, nil, nil); err != nil {
					t.Errorf("%s: the next one: %v", cut, err)
				}
				if bad := scenario.BackupProblems(t.Context(), o.Directory, want+1, identity); bad != "" {
					t.Errorf("%s: the next one: %s", cut, bad)
				}
			})
		}
	}
	t.Logf("%d calls, %d faults; %d snapshots were taken from another member", len(trace), tried, others)
	if others == 0 {
		t.Error("no fault made it take another member")
	}
}

func TestBackupWithinAnotherWorkflow(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	seal, identity := scenario.NewSeal(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		ctx := w.Begin(t.Context(), nil)
		sess := session.Connect(ctx, c, dirs[0], w.Dial)
		defer sess.Close()
		var events []phase.Event
		run := &phase.Runner{Events: func(e phase.Event) { events = append(events, e) }}
		o := snapshot.Options{Directory: t.TempDir(), Seal: seal}
		err := sess.WithLock(ctx, "apply", run, func(ctx context.Context) error {
			return run.Run(ctx, []phase.Stage{phase.One(phase.Phase{Name: "guard", Do: func(ctx context.Context) error {
				b, err := snapshot.TakeInPhase(ctx, sess, o)
				if err == nil && b.Path != filepath.Join(o.Directory, "prod", backup.Name(b.Manifest.Time)) {
					t.Errorf("%s", b.Path)
				}
				return err
			}})})
		})
		if err != nil {
			t.Fatal(err)
		}
		if bad := scenario.BackupProblems(ctx, o.Directory, 1, identity); bad != "" {
			t.Error(bad)
		}
		last := events[len(events)-1]
		if last.Phase != "guard" || last.Kind != phase.Finished || last.Transfer == nil || last.Transfer.Done < 4096 || last.Transfer.Total < last.Transfer.Done {
			t.Errorf("%+v", last)
		}
	})
}

// Simulated hosts have no SFTP, so every copy fails. The backup stays intact, and the error
// says what to run.
func TestBackupStaysWhenACopyFails(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	seal, identity := scenario.NewSeal(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		o := snapshot.Options{Directory: t.TempDir(), Seal: seal}
		o.Copies = snapshot.CopyOptions{To: []inventory.BackupCopy{{To: "masters:///var/backups/ha-install"}}, Here: "cp-1"}
		made, err := scenario.BackUp(t.Context(), w, c, o, nil, func(phase.Event) {})
		var failed *snapshot.CopiesError
		if !errors.As(err, &failed) || failed.Places != 2 || len(failed.Failed) != 2 || !strings.Contains(err.Error(), "run: ha-install backup copy INVENTORY "+filepath.Base(made.Path)) {
			t.Fatalf("%v", err)
		}
		for i, name := range []string{"cp-2", "cp-3"} {
			if !strings.Contains(failed.Failed[i].Error(), "on "+name) {
				t.Errorf("%v does not name %s", failed.Failed[i], name)
			}
		}
		if wrong := scenario.BackupProblems(t.Context(), o.Directory, 1, identity); wrong != "" {
			t.Error(wrong)
		}
	})
}
