package scenario

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
)

// RunBudget is the timeout of one run, in simulated time.
const RunBudget = 2 * time.Hour

// Workflow describes a command to interrupt, and how to check the result of rerunning it.
type Workflow struct {
	Name    string
	Cluster *inventory.Cluster
	Start   *sim.State
	// Run runs the command. again is set on a rerun, which may offer another CA set.
	Run func(ctx context.Context, w *sim.World, again bool, cut *sim.Cut) error
	// Wrong describes what is wrong with the final world, or returns "". It may be nil.
	Wrong func(w *sim.World) string
	// Then is an optional follow-up that must succeed after a kill and a rerun.
	Then func(ctx context.Context, w *sim.World) error
	// About selects the calls at which to kill or inject faults; nil selects all.
	About func(sim.Call) bool
	// Copies is an optional directory where the command keeps files that it has made itself. Their content varies.
	Copies string
	// LeavesBackups is for a command whose backups stay on the masters. Their names and places vary, so Wrong must judge
	// them. Their drafts and marks are still compared.
	LeavesBackups bool
}

// World resumes s with realistic delays.
func (f Workflow) World(t *testing.T, s *sim.State) *sim.World {
	return s.SlowWorld(t, f.Cluster)
}

// Point is the state that a killed installer leaves behind.
type Point struct {
	Story string
	State *sim.State
	later time.Duration // delay before the rerun
}

// muchLater outlasts every timer that a run leaves on the hosts.
const muchLater = 15 * time.Minute

// Undisturbed runs the workflow without faults. It returns the calls, a snapshot of the final
// world, and every kill point.
func (f Workflow) Undisturbed(t *testing.T) (trace []sim.Call, want string, points []Point) {
	t.Helper()
	fakeclock.Run(t, func(t *testing.T) {
		w := f.World(t, f.Start)
		points = append(points, Point{Story: "before anything is done", State: w.Keep()})
		w.Watch(func(m sim.Moment) {
			if f.About == nil || f.About(m.Call) {
				points = append(points, Point{Story: m.String(), State: m.Keep()})
			}
		})
		if err := f.Run(t.Context(), w, false, nil); err != nil {
			t.Fatal(err)
		}
		trace, want = slices.DeleteFunc(w.Trace(), func(c sim.Call) bool { return f.About != nil && !f.About(c) }), f.snapshot(w)
		if bad := f.problems(w); bad != "" {
			t.Fatalf("an undisturbed run: %s", bad)
		}
	})
	return trace, want, points
}

// snapshot returns the text by which two final worlds are compared.
func (f Workflow) snapshot(w *sim.World) string {
	text := normalize(w.Snapshot(func(p string) string {
		if f.Copies != "" && strings.HasPrefix(p, f.Copies+"/") {
			return "a copy"
		}
		return Placeholder(p)
	}))
	if f.LeavesBackups {
		return leftBackup.ReplaceAllString(text, "")
	}
	return text
}

// leftBackup matches the line of a file in a complete backup before a change.
var leftBackup = regexp.MustCompile(`(?m)^\S+: file ` + sim.KeptDir + `/[^/ ]+/[^./ ]+/.*\n`)

func (f Workflow) problems(w *sim.World) string {
	bad := append(w.Violations(), w.Lost()...)
	if f.Wrong != nil {
		if text := f.Wrong(w); text != "" {
			bad = append(bad, text)
		}
	}
	return strings.Join(bad, "; ")
}

// rerun runs the workflow again and describes what is wrong, or returns "".
func (f Workflow) rerun(ctx context.Context, w *sim.World, want string) string {
	if err := f.Run(ctx, w, true, nil); err != nil {
		return "the second run: " + err.Error()
	}
	if got := f.snapshot(w); got != want {
		return "the end differs from an undisturbed run's (-want +got):\n" + cmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n"))
	}
	return f.problems(w)
}

func (f Workflow) followUp(ctx context.Context, w *sim.World, bad string) string {
	if bad != "" || f.Then == nil {
		return bad
	}
	if err := f.Then(ctx, w); err != nil {
		return err.Error()
	}
	return ""
}

// ResumeFrom reruns the workflow from a kill point and expects the snapshot want.
func (f Workflow) ResumeFrom(t *testing.T, p Point, want string) {
	fakeclock.Run(t, func(t *testing.T) {
		time.Sleep(p.later)
		ctx, cancel := context.WithTimeout(t.Context(), RunBudget)
		defer cancel()
		w := f.World(t, p.State)
		if bad := f.followUp(ctx, w, f.rerun(ctx, w, want)); bad != "" {
			t.Errorf("%s, run again after %s: %s", p.Story, p.later, bad)
		}
	})
}

// CutAt runs the workflow into a fault, waits for the hosts to recover, and reruns it. It
// reports whether the run reached the fault.
func (f Workflow) CutAt(t *testing.T, cut sim.Cut, want string) (struck bool) {
	var applied string // the end after apply, if a repair has left a host to it
	fakeclock.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), RunBudget)
		defer cancel()
		w := f.World(t, f.Start)
		err := f.Run(ctx, w, false, &cut)
		struck = w.CutReached()
		if err == nil {
			if bad := f.problems(w); bad != "" {
				t.Errorf("%s: the first run reported success: %s", cut, bad)
			}
		}
		w.WaitForHosts()
		switch bad := f.rerun(ctx, w, want); {
		case bad == "":
		case strings.Contains(fmt.Sprint(err), "has finished, but without "+cut.Host):
			applied = f.afterApply(ctx, t, w)
		default:
			t.Errorf("%s: %s\n(the first run: %v)", cut, bad, err)
		}
	})
	if applied != "" {
		f.wantAsUndisturbed(t, cut, applied)
	}
	return struck
}

// afterApply runs apply on the hosts that are not lost, and returns the end.
func (f Workflow) afterApply(ctx context.Context, t *testing.T, w *sim.World) string {
	lost := slices.DeleteFunc(inventory.HostNames(f.Cluster.Spec.Hosts), func(name string) bool { return !w.Host(name).Down && !w.Host(name).Off() })
	if _, err := ApplyChanges(ctx, w, WithoutCA(WithoutHosts(f.Cluster, lost)), BaseDirs(t)[0]); err != nil {
		t.Errorf("apply after the repair: %v", err)
	}
	if bad := f.problems(w); bad != "" {
		t.Errorf("after apply: %s", bad)
	}
	return f.snapshot(w)
}

// wantAsUndisturbed is for a repair that has finished without the host of the fault. The same command has nothing
// left to do then, but apply must make the cluster what it would be after an undisturbed repair.
func (f Workflow) wantAsUndisturbed(t *testing.T, cut sim.Cut, got string) {
	fakeclock.Run(t, func(t *testing.T) {
		w := f.World(t, f.Start)
		if err := f.Run(t.Context(), w, false, nil); err != nil {
			t.Fatal(err)
		}
		if want := f.afterApply(t.Context(), t, w); got != want {
			t.Errorf("%s: after apply, the end differs from an undisturbed run's (-want +got):\n%s", cut, cmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n")))
		}
	})
}

// FaultsOf returns the possible faults of a trace, by kind. Reads are polled a varying number
// of times, so only the first and the last are cut.
func FaultsOf(trace []sim.Call) map[sim.Fault][]sim.Cut {
	all := map[sim.Fault][]sim.Cut{}
	add := func(c sim.Call, when sim.When, faults ...sim.Fault) {
		for _, fault := range faults {
			all[fault] = append(all[fault], sim.Cut{Host: c.Host, Name: c.Name, Nth: c.Nth, When: when, Fault: fault})
		}
	}
	for i, c := range trace {
		if !c.Writes {
			later := slices.ContainsFunc(trace[i+1:], func(o sim.Call) bool { return o.Host == c.Host && o.Name == c.Name })
			if c.Nth == 1 || !later {
				add(c, sim.Before, sim.Fails, sim.Disconnects, sim.Reboots)
			}
			continue
		}
		add(c, sim.Before, sim.Fails, sim.BreaksDisk)
		add(c, sim.After, sim.Fails, sim.Disconnects, sim.Reboots)
		if strings.HasPrefix(c.Name, "act ") {
			add(c, sim.After, sim.KillsStep)
		}
		if c.Parts > 1 {
			add(c, sim.Half, sim.Fails, sim.Reboots)
		}
		if strings.HasPrefix(c.Name, "etcd ") {
			add(c, sim.Before, sim.EtcdDies, sim.Isolates, sim.Reboots)
			add(c, sim.After, sim.EtcdDies, sim.Isolates)
		}
	}
	return all
}

// shards is the number of interrupted runs that execute in parallel.
const shards = 3

// Everywhere kills the workflow after every change and reruns it, alternately at once and much
// later. It also injects a sample of the other faults. Without -everywhere it tries only a few.
//
// The subtest "first" has two of the kills, and "rest" all other runs. The Makefile selects by these names.
func (f Workflow) Everywhere(t *testing.T) {
	if about := f.About; *callsFlag != "" {
		f.About = func(c sim.Call) bool { return strings.Contains(c.Name, *callsFlag) && (about == nil || about(c)) }
	}
	trace, want, points := f.Undisturbed(t)
	var mu sync.Mutex
	killed, injected, struck := 0, 0, map[sim.Fault]int{}
	var kills []func(*testing.T)
	for i, p := range SamplePoints(points) {
		if i%2 > 0 {
			p.later = muchLater
		}
		kills = append(kills, func(t *testing.T) {
			f.ResumeFrom(t, p, want)
			mu.Lock()
			defer mu.Unlock()
			killed++
		})
	}
	first, rest := splitOffTwo(kills)
	faults := FaultsOf(trace)
	for fault := sim.Fails; fault <= sim.KillsStep; fault++ {
		for _, cut := range Sample(faults[fault], FaultsPerKind()) {
			rest = append(rest, func(t *testing.T) {
				hit := f.CutAt(t, cut, want)
				mu.Lock()
				defer mu.Unlock()
				if injected++; hit {
					struck[fault]++
				}
			})
		}
	}
	t.Run("first", inShards(first))
	t.Run("rest", inShards(rest))
	told := fmt.Sprintf("%s: killed at %d of %d points", f.Name, killed, len(points))
	for fault := sim.Fails; fault <= sim.KillsStep; fault++ {
		if n := len(faults[fault]); n > 0 && injected > 0 {
			told += fmt.Sprintf("; %s: %d of %d", fault, struck[fault], n)
		}
	}
	t.Log(told)
	missed := len(faults) == 0 || injected > 0 && len(struck) == 0
	if (len(points) < 2 || missed) && *callsFlag == "" {
		t.Error("the workflow made no change to be killed after, or no fault has struck it")
	}
}

func inShards(runs []func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		for shard := range min(shards, len(runs)) {
			t.Run(fmt.Sprint(shard), func(t *testing.T) {
				t.Parallel()
				for i := shard; i < len(runs); i += shards {
					t.Run(fmt.Sprint(i), runs[i])
				}
			})
		}
	}
}

// Walk kills several successive runs at random points, then checks that one more run finishes.
func (f Workflow) Walk(t *testing.T, random *rand.Rand, kills int) {
	t.Helper()
	_, want, _ := f.Undisturbed(t)
	state, story := f.Start, []string{}
	for i := range kills {
		fakeclock.Run(t, func(t *testing.T) {
			w := f.World(t, state)
			seen, told := 0, ""
			w.Watch(func(m sim.Moment) {
				if seen++; random.IntN(seen) == 0 {
					state, told = m.Keep(), m.String()
				}
			})
			if err := f.Run(t.Context(), w, i > 0, nil); err != nil {
				t.Errorf("after %q: %v", story, err)
			}
			story = append(story, told)
		})
	}
	f.ResumeFrom(t, Point{Story: strings.Join(story, ", then "), State: state}, want)
}

// InjectFaults injects the faults that cuts derives from a trace, one per run, or a sample of them
// without -everywhere. It fails the test if a run does not reach its fault.
func (f Workflow) InjectFaults(t *testing.T, cuts func(trace []sim.Call) []sim.Cut) {
	t.Helper()
	trace, want, _ := f.Undisturbed(t)
	all := cuts(trace)
	if len(all) == 0 {
		t.Fatal("no call to cut")
	}
	for _, cut := range Sample(all, SampleSize(len(all))) {
		t.Run(cut.String(), func(t *testing.T) {
			if !f.CutAt(t, cut, want) {
				t.Errorf("the run did not reach the call")
			}
		})
	}
	t.Logf("%s: %d faults", f.Name, len(all))
}
