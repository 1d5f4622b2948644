package members_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// TestLossesRefused covers hosts that are not lost, and too many lost hosts.
func TestLossesRefused(t *testing.T) {
	t.Parallel()
	five, dirs := fiveOnly(clusters.Prod()), scenario.BaseDirs(t)
	seven := andTwoMore(five)
	start := scenario.InstalledState(t, five, seven)
	rows := []struct {
		name       string
		dead       []string // really
		lost, with []string // the arguments; no with means remove --dead
		want       []string
	}{
		{"one of two lives", []string{"cp-1"}, twoDead, []string{"cp-6", "cp-7"}, []string{"cp-4 is not dead", "port 2379 is open", "the same command without cp-4"}},
		{"one of two lives, without replacements", []string{"cp-1"}, twoDead, nil, []string{"cp-4 is not dead", "the same command without cp-4"}},
		{"another one is dead, too", twoDead, twoDead[:1], []string{"cp-6"}, []string{"cp-4", "name all dead hosts at once, cp-1 cp-4: ha-install replace"}},
		{"a worker is dead, too", []string{"cp-1", "w-1"}, []string{"cp-1"}, []string{"cp-6"}, []string{"w-1", "ha-install remove --dead INVENTORY cp-1 w-1, then add new ones with ha-install apply"}},
		{"three of five are dead", []string{"cp-1", "cp-4", "cp-5"}, []string{"cp-1", "cp-4", "cp-5"}, nil, []string{"NO QUORUM", "ha-install recover"}},
		{"one comes back that is off", twoDead, twoDead, []string{"cp-4", "cp-6"}, []string{"cp-4 cannot be reached", "remove --dead"}},
		{"one comes back that has lost nothing", []string{"cp-1"}, twoDead, []string{"cp-4", "cp-6"}, []string{"cp-4 is not lost", "has its etcd data"}},
		{"a balancer", nil, []string{"cp-1", "lb-1"}, nil, []string{"lb-1 is a balancer"}},
		{"all of them", nil, []string{"cp-1", "cp-2", "cp-3", "cp-4", "cp-5", "cp-6", "cp-7"}, nil, []string{"is the last master"}},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, seven)
				w.Slow, w.MayLoseQuorum = true, true // the test itself may break quorum
				scenario.Destroy(w, row.dead)
				before := w.Votes()
				began := time.Now()
				var err error
				if row.with == nil {
					_, err = scenario.RemoveDead(t.Context(), w, scenario.WithoutCA(seven), dirs[0], row.lost, nil)
				} else {
					_, err = scenario.ReplaceHosts(t.Context(), w, scenario.WithoutCA(seven), dirs[0], row.lost, row.with, nil)
				}
				if err == nil {
					t.Fatal("not refused")
				}
				text := err.Error()
				var away *session.UnreachableError
				if errors.As(err, &away) {
					text += away.Run
				}
				for _, want := range row.want {
					if !strings.Contains(text, want) {
						t.Errorf("%q does not say %q", text, want)
					}
				}
				if took := time.Since(began); took > time.Minute {
					t.Errorf("refused only after %s", took)
				}
				if diff := cmp.Diff(before, w.Votes()); diff != "" || noted(w) != "" {
					t.Errorf("something was changed before it was refused:\n%s", diff)
				}
			})
		})
	}
}

// afterCall runs f once, concurrently, after the named call has taken effect.
func afterCall(t *testing.T, w *sim.World, name string, f func()) {
	struck := make(chan struct{}, 1)
	go func() {
		select {
		case <-struck:
			f()
		case <-t.Context().Done():
		}
	}()
	done := false
	w.Watch(func(m sim.Moment) {
		if !done && m.Name == name {
			done = true
			struck <- struct{}{}
		}
	})
}

// cp-4 returns while cp-1 is being removed, and stays a member. The next run removes it
// only if it is off again.
func TestDeadMasterReturnsDuringRemoval(t *testing.T) {
	t.Parallel()
	five, dirs := fiveOnly(clusters.Prod()), scenario.BaseDirs(t)
	start := scenario.StateAfterLoss(t, five, five, dirs[0], func(w *sim.World) { scenario.Destroy(w, twoDead) })
	for _, stays := range []bool{true, false} {
		t.Run(fmt.Sprint("and stays: ", stays), func(t *testing.T) {
			t.Parallel()
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, five)
				w.Slow = true
				afterCall(t, w, "etcd remove", func() { w.PowerOn("cp-4") })
				_, err := scenario.RemoveDead(t.Context(), w, scenario.WithoutCA(five), dirs[0], twoDead, nil)
				var alive *liveness.AliveError
				if !errors.As(err, &alive) || alive.Host != "cp-4" || !strings.Contains(err.Error(), "is not dead any more") {
					t.Errorf("error %v", err)
				}
				if votes := w.Votes(); len(votes) != 4 || !slices.Contains(votes, "cp-4 voter") {
					t.Errorf("members %q", votes)
				}
				dead := twoDead[:1]
				if !stays {
					dead = twoDead
					w.Destroy("cp-4")
				}
				if _, err := scenario.RemoveDead(t.Context(), w, scenario.WithoutCA(five), dirs[0], dead, nil); err != nil || leftovers(w, five, dead) != "" || len(w.Violations()) > 0 {
					t.Errorf("once more: error %v, %s, %q", err, leftovers(w, five, dead), w.Violations())
				}
			})
		})
	}
}

// Quorum is lost during the probes or after the first removal. The run stops and advises
// recover.
func TestAThirdMasterDies(t *testing.T) {
	t.Parallel()
	five, dirs := fiveOnly(clusters.Prod()), scenario.BaseDirs(t)
	start := scenario.StateAfterLoss(t, five, five, dirs[0], func(w *sim.World) { scenario.Destroy(w, twoDead) })
	for _, at := range []string{"lock", "etcd remove"} {
		t.Run(at, func(t *testing.T) {
			t.Parallel()
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, five)
				w.Slow, w.MayLoseQuorum = true, true // the test itself may break quorum
				afterCall(t, w, at, func() {
					time.Sleep(time.Minute * time.Duration(map[string]int{"lock": 1}[at]))
					w.Destroy("cp-5")
				})
				_, err := scenario.RemoveDead(t.Context(), w, scenario.WithoutCA(five), dirs[0], twoDead, nil)
				var refused *quorum.Error
				if !errors.As(err, &refused) || refused.Verdict.State != quorum.NoQuorum || !strings.Contains(err.Error(), "ha-install recover") {
					t.Errorf("error %v", err)
				}
				left := map[string]int{"lock": 5, "etcd remove": 4}[at]
				if votes := w.Votes(); len(votes) != left {
					t.Errorf("members %q", votes)
				}
			})
		})
	}
}
