package provision

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/sim"
)

// wellAgain recovers, and wants the cluster to be as it was before anything was begun to
// make it anew, and to be worked with.
func wellAgain(t *testing.T, w *sim.World, c *inventory.Cluster, dir string, o RecoverOptions) {
	t.Helper()
	if _, err := recoverAll(t.Context(), w, withoutCA(c), dir, w.Dial, o, nil, nil); err != nil {
		t.Fatal(err)
	}
	if bad := append(w.Broken(), asBefore(w, c)); strings.Join(bad, "") != "" {
		t.Errorf("%q", bad)
	}
	if tally, err := recoverAll(t.Context(), w, withoutCA(c), dir, w.Dial, RecoverOptions{}, nil, nil); err != nil || tally.Changed > 0 {
		t.Errorf("a second recovery changed %d, error %v", tally.Changed, err)
	}
	if _, err := applyAll(t.Context(), w, withoutCA(c), dir, nil, nil); err != nil {
		t.Errorf("apply after it: %v", err)
	}
}

// stopsSurvivor has a recovery killed that has stopped cp-1, which alone was left; then
// the others are found.
func stopsSurvivor(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) {
	t.Helper()
	cut := sim.Cut{Host: "cp-1", Name: "step restore-stop-1", Nth: 1, When: sim.After, Fault: sim.Dies}
	if _, err := recoverAll(t.Context(), w, withoutCA(c), dir, onlyMasters(w, "cp-1"), cp1Left, &cut, nil); err == nil || !w.Struck() {
		t.Fatalf("it was not killed: %v", err)
	}
	w.Back()
	found(w, "cp-2", "cp-3")
}

// TestWhatIsWrittenNowIsNotThrownAway: something was begun to make the cluster anew, and
// the one before it has its quorum when recover looks.
func TestWhatIsWrittenNowIsNotThrownAway(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), baseDirs(t)
	start, from := backedUpCluster(t, c, dirs[0])
	started := func(w *sim.World, names ...string) {
		for _, name := range names {
			if err := w.Host(name).TakeBack(keptManifests, ""); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, row := range []struct {
		says  string
		begin func(t *testing.T, w *sim.World)
	}{
		{"a recovery has stopped the survivor, and the others get power again", func(t *testing.T, w *sim.World) {
			lost(w, "cp-2", "cp-3")
			stopsSurvivor(t, w, c, dirs[0])
		}},
		{"a restore has stopped all, and two run again", func(t *testing.T, w *sim.World) {
			killedAt(t, w, c, dirs[0], from, "exchange")
			started(w, "cp-1", "cp-2")
		}},
		{"a restore has given all new data, and two run again with theirs", func(t *testing.T, w *sim.World) {
			killedAt(t, w, c, dirs[0], from, "start-etcd")
			for _, name := range []string{"cp-1", "cp-2"} {
				h := w.Host(name)
				h.Rename(etcdMember, "/root/new")
				token := strings.Fields(strings.SplitN(string(h.RestoreFacts()), "\nkept ", 2)[1])[0]
				if err := h.TakeBack(keptManifests, token); err != nil {
					t.Fatal(err)
				}
			}
		}},
		{"a restore has stopped one", func(t *testing.T, w *sim.World) {
			killedAt(t, w, c, dirs[0], from, "exchange")
			started(w, "cp-2", "cp-3")
		}},
		{"a restore has stopped nothing", func(t *testing.T, w *sim.World) {
			killedAt(t, w, c, dirs[0], from, "unpack")
		}},
	} {
		for _, way := range []RecoverWay{WayNone, WayBringBack} {
			t.Run(row.says+", --way "+string(way), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					w := start.World(t, c)
					w.Slow = true
					row.begin(t, w)
					wellAgain(t, w, c, dirs[0], RecoverOptions{Way: way})
				})
			})
		}
	}
}

// TestARestoreThatIsNotWantedIsGivenUp wherever it was killed, as long as no new member
// has started.
func TestARestoreThatIsNotWantedIsGivenUp(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), baseDirs(t)
	start, from := backedUpCluster(t, c, dirs[0])
	for _, at := range []string{"push", "unpack", "stop", "exchange", "start-etcd"} {
		t.Run(at, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := start.World(t, c)
				killedAt(t, w, c, dirs[0], from, at)
				wellAgain(t, w, c, dirs[0], RecoverOptions{Way: WayBringBack})
				if _, err := restoreAll(t.Context(), w, c, dirs[0], RestoreOptions{From: from}, nil, nil); err != nil || notRestored(w, c) != "" {
					t.Errorf("a restore after it: %v, %s", err, notRestored(w, c))
				}
			})
		})
	}
	t.Run("too late", func(t *testing.T) {
		bubble(t, func(t *testing.T) {
			w := start.World(t, c)
			killedAt(t, w, c, dirs[0], from, "start-api")
			tally, err := recoverAll(t.Context(), w, withoutCA(c), dirs[0], w.Dial, RecoverOptions{Way: WayBringBack}, nil, nil)
			if err == nil || !strings.Contains(err.Error(), "can no longer be rolled back") || tally.Changed > 0 {
				t.Errorf("changed %d, error %v", tally.Changed, err)
			}
		})
	})
}

// TestAMasterComesBackFromARestoreThatWasGivenUp: it was lost between its old data and
// the new ones, or with these.
func TestAMasterComesBackFromARestoreThatWasGivenUp(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), baseDirs(t)
	start, from := backedUpCluster(t, c, dirs[0])
	for _, last := range []string{"move aside " + etcdMember, "sh ..."} {
		for _, kept := range []bool{true, false} {
			t.Run(last, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					w := start.World(t, c)
					killedAt(t, w, c, dirs[0], from, "exchange")
					h := w.Host("cp-3")
					var token string
					for p := range h.Files {
						if rest, ok := strings.CutPrefix(p, "/var/lib/etcd/restore-"); ok {
							token, _, _ = strings.Cut(rest, "/")
						}
					}
					if kept {
						h.MarkKept(token)
					}
					h.Rename(etcdMember, etcdMember+".ha-install-before")
					if last == "sh ..." {
						if err := h.ExchangeData(token); err != nil {
							t.Fatal(err)
						}
					}
					lost(w, "cp-3")
					if _, err := recoverAll(t.Context(), w, withoutCA(c), dirs[0], onlyMasters(w, "cp-1", "cp-2"), RecoverOptions{}, nil, nil); err != nil {
						t.Fatal(err)
					}
					found(w, "cp-3")
					if kept {
						wellAgain(t, w, c, dirs[0], RecoverOptions{})
						return
					}
					var said []string
					if _, err := recoverAll(t.Context(), w, withoutCA(c), dirs[0], w.Dial, RecoverOptions{}, nil, func(e phase.Event) { said = append(said, e.Message) }); err != nil {
						t.Fatal(err)
					}
					if text := strings.Join(said, "\n"); !strings.Contains(text, "ha-install replace INVENTORY cp-3") || len(w.Foreign()) > 0 {
						t.Errorf("foreign %q; said:\n%s", w.Foreign(), text)
					}
					if _, err := replaceHost(t.Context(), w, withoutCA(c), dirs[0], "cp-3", "", nil); err != nil {
						t.Fatalf("replace: %v", err)
					}
					if bad := append(w.Broken(), joined(w, c)); strings.Join(bad, "") != "" {
						t.Errorf("%q", bad)
					}
				})
			})
		}
	}
}

// TestGivingUpStoppedAnywhere kills what gives a restore up that has moved data aside.
func TestGivingUpStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), baseDirs(t)
	start, from := backedUpCluster(t, c, dirs[0])
	var state *sim.State
	bubble(t, func(t *testing.T) {
		w := start.World(t, c)
		killedAt(t, w, c, dirs[0], from, "start-etcd")
		w.Begin(t.Context(), nil)
		state = w.Keep()
	})
	f := workflow{
		name: "recover that gives up a restore which is not wanted", c: c, start: state,
		run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := recoverAll(ctx, w, withoutCA(c), dirs[0], w.Dial, RecoverOptions{Way: WayBringBack}, cut, nil)
			return err
		},
		wrong: func(w *sim.World) string { return asBefore(w, c) },
		about: notTheLock,
	}
	f.everywhere(t)
}

// TestWhatIsGivenUpStaysSo also where nobody votes when the next run looks: clients may
// have written since.
func TestWhatIsGivenUpStaysSo(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), baseDirs(t)
	start, from := backedUpCluster(t, c, dirs[0])
	bubble(t, func(t *testing.T) {
		w := start.World(t, c)
		killedAt(t, w, c, dirs[0], from, "start-etcd")
		lost(w, "cp-3")
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		_, err := recoverAll(ctx, w, withoutCA(c), dirs[0], onlyMasters(w, "cp-1", "cp-2"), RecoverOptions{Way: WayBringBack}, nil, func(e phase.Event) {
			if e.Kind == phase.Started && e.Phase == "quorum" {
				kill()
			}
		})
		if !errors.Is(err, context.Canceled) {
			t.Fatalf("it was not killed: %v", err)
		}
		for _, name := range []string{"cp-1", "cp-2"} {
			w.Host(name).Units["kubelet.service"].Active = false
		}
		found(w, "cp-3")
		wellAgain(t, w, c, dirs[0], RecoverOptions{})
	})
}

// TestGivingARecoveryUpStoppedAnywhere kills what gives a recovery up whose lost masters
// are back: the balancers know them again.
func TestGivingARecoveryUpStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), baseDirs(t)
	start := twoLost(t, c, dirs[0])
	var state *sim.State
	bubble(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		stopsSurvivor(t, w, c, dirs[0])
		w.Begin(t.Context(), nil)
		state = w.Keep()
	})
	f := workflow{
		name: "recover that gives up a recovery whose lost masters are back", c: c, start: state,
		run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := recoverAll(ctx, w, withoutCA(c), dirs[0], w.Dial, RecoverOptions{}, cut, nil)
			return err
		},
		wrong: func(w *sim.World) string {
			wrong := asBefore(w, c)
			for _, lb := range []string{"lb-1", "lb-2"} {
				if config := string(w.Host(lb).Files["/etc/haproxy/haproxy.cfg"].Content); !strings.Contains(config, "server cp-2") {
					wrong += "; " + lb + " sends nobody to cp-2"
				}
			}
			return wrong
		},
		about: notTheLock,
	}
	f.everywhere(t)
}

// TestANewNoteIsTheNewest whatever the clock says of the machine that writes it.
func TestANewNoteIsTheNewest(t *testing.T) {
	ahead := time.Now().Add(time.Hour)
	for says, first := range map[string]restoreNote{
		"half done": {Token: "a", Began: ahead},
		"given up":  {Token: "a", Began: ahead, GivenUp: true},
	} {
		seen := map[string]masterSeen{"cp-1": {note: &first}, "cp-2": {}}
		heed(seen)
		second := restoreNote{Token: "b", Began: beganNow(seen), Done: true}
		back := map[string]masterSeen{"cp-1": {note: &second}, "cp-3": {note: &restoreNote{Token: "a", Began: ahead}}}
		if heed(back); back["cp-3"].note != nil {
			t.Errorf("%s: the note of before is heeded when its master comes back", says)
		}
	}
}

// TestDataThatWereMovedAsideAreFoundAgain runs the scripts themselves.
func TestDataThatWereMovedAsideAreFoundAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run := func(script string, args ...string) string {
		t.Helper()
		for _, change := range [][2]string{{"/var/lib/etcd", dir + "/etcd"}, {"/etc/kubernetes", dir + "/kubernetes"}, {"systemctl start", "true"}} {
			script = strings.ReplaceAll(script, change[0], change[1])
		}
		out, err := exec.Command("sh", append([]string{"-c", script, "sh"}, args...)...).Output()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return string(out)
	}
	put := func(path, content string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, path)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, path), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	there := func(path string) bool { _, err := os.Stat(filepath.Join(dir, path)); return err == nil }
	put("etcd/member.ha-install-1/wal/0.wal", "of an earlier restore")
	put("etcd/member.ha-install-1/"+keptMark, "prod-1\n")
	put("etcd/member/snap/db", "")
	if run(markKeptScript, "prod-2"); there("etcd/member/" + keptMark) {
		t.Error("an empty database is marked")
	}
	put("etcd/member/wal/0.wal", "of now")
	run(markKeptScript, "prod-2")
	if err := os.Rename(dir+"/etcd/member", dir+"/etcd/member.ha-install-2"); err != nil {
		t.Fatal(err)
	}
	f, err := parseRestoreFacts(run(restoreLookScript, "no such", "argument"))
	if n := (restoreNote{Token: "prod-3", Former: "prod-2"}); err != nil || n.keptBy(masterSeen{restoreFacts: f}) != "prod-2" {
		t.Errorf("kept %q, error %v", f.kept, err)
	}
	put("kubernetes/kept/etcd.yaml", "")
	put("kubernetes/manifests/other.yaml", "")
	run(takeBackScript, dir+"/kubernetes/kept", "prod-2")
	if data, err := os.ReadFile(dir + "/etcd/member/wal/0.wal"); string(data) != "of now" || !there("kubernetes/manifests/etcd.yaml") || !there("etcd/member.ha-install-1") {
		t.Errorf("data %q, %v", data, err)
	}
}
