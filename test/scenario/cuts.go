package scenario

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/fakeclock"
	"github.com/ha-install/ha-install/test/sim"
)

var (
	everywhereFlag = flag.Bool("everywhere", false, "kill the installer at every point of every workflow, not at a sample of them, and try -cuts other faults of each kind")
	cutsFlag       = flag.Int("cuts", 4, "with -everywhere, faults tried of each kind and workflow; 0 tries all")
	SeedFlag       = flag.Uint64("seed", 1, "what samples are drawn with")
	callsFlag      = flag.String("calls", "", "only kills after, and faults of, calls of which the name has this in it: 'lease end'")
)

// Everywhere says whether all points are tried, and how many other faults of each
// kind. HA_INSTALL_EVERYWHERE=N stands for -everywhere -cuts N: go test remembers
// what runs without flags of ours came to, as long as the variables that a test
// has read (a test, and not what is before it) stay the same.
func Everywhere() (bool, int) {
	if n, err := strconv.Atoi(os.Getenv("HA_INSTALL_EVERYWHERE")); err == nil {
		return true, n
	}
	return *everywhereFlag, *cutsFlag
}

// FewPoints is how many points of a workflow are tried without -everywhere.
const FewPoints = 10

// Some are all of what can be tried, or without -everywhere a few: the middles of
// equal parts, as the very first is what every undisturbed run begins with.
func Some[T any](all []T) []T {
	if everything, _ := Everywhere(); everything || len(all) <= FewPoints {
		return all
	}
	few := make([]T, FewPoints)
	for i := range few {
		few[i] = all[(2*i+1)*len(all)/(2*FewPoints)]
	}
	return few
}

// Tries is how many faults of each kind are tried.
func Tries() int {
	if all, cuts := Everywhere(); all {
		return cuts
	}
	return 1
}

// RunBudget is more than any run takes by the hosts' clocks.
const RunBudget = 2 * time.Hour

// Workflow is one thing that the program does, to be stopped anywhere.
type Workflow struct {
	Name    string
	Cluster *inventory.Cluster
	Start   *sim.State
	// Run is the program. again is not the first try: it has other CA files to give.
	Run func(ctx context.Context, w *sim.World, again bool, cut *sim.Cut) error
	// Wrong says what is not as it has to be when all is done, "" for nothing.
	Wrong func(w *sim.World) string
	// Then has to work after it; asked after a kill.
	Then func(ctx context.Context, w *sim.World) error
	// About narrows the points and faults to the calls that it is about; nil: all.
	About func(sim.Call) bool
}

// World is where the workflow begins.
func (f Workflow) World(t *testing.T, s *sim.State) *sim.World {
	w := s.World(t, f.Cluster)
	w.Slow = true
	return w
}

// Point is a world that a killed installer leaves.
type Point struct {
	Story string
	State *sim.State
	later time.Duration // until somebody runs it again
}

// muchLater is when whatever a run has set to end by itself is over.
const muchLater = 15 * time.Minute

// Undisturbed runs the workflow once and returns what it called, what it left,
// and every world in between.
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
		trace, want = slices.DeleteFunc(w.Trace(), func(c sim.Call) bool { return f.About != nil && !f.About(c) }), f.seen(w)
		if bad := f.bad(w); bad != "" {
			t.Fatalf("an undisturbed run: %s", bad)
		}
	})
	return trace, want, points
}

// seen is what two worlds are compared by.
func (f Workflow) seen(w *sim.World) string { return ofAnyRun(w.Snapshot(SameKind)) }

func (f Workflow) bad(w *sim.World) string {
	bad := append(w.Broken(), w.Lost()...)
	if f.Wrong != nil {
		if text := f.Wrong(w); text != "" {
			bad = append(bad, text)
		}
	}
	return strings.Join(bad, "; ")
}

// converges runs the workflow again and says what is wrong, "" for nothing.
func (f Workflow) converges(ctx context.Context, w *sim.World, want string) string {
	if err := f.Run(ctx, w, true, nil); err != nil {
		return "the second run: " + err.Error()
	}
	if got := f.seen(w); got != want {
		return "the end differs from an undisturbed run's (-want +got):\n" + cmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n"))
	}
	return f.bad(w)
}

func (f Workflow) after(ctx context.Context, w *sim.World, bad string) string {
	if bad != "" || f.Then == nil {
		return bad
	}
	if err := f.Then(ctx, w); err != nil {
		return err.Error()
	}
	return ""
}

// Killed goes on from what the installer left when it was killed.
func (f Workflow) Killed(t *testing.T, p Point, want string) {
	fakeclock.Run(t, func(t *testing.T) {
		time.Sleep(p.later)
		ctx, cancel := context.WithTimeout(t.Context(), RunBudget)
		defer cancel()
		w := f.World(t, p.State)
		if bad := f.after(ctx, w, f.converges(ctx, w, want)); bad != "" {
			t.Errorf("%s, run again after %s: %s", p.Story, p.later, bad)
		}
	})
}

// CutAt runs the workflow into a fault, waits until all hosts are back, and
// runs it again.
func (f Workflow) CutAt(t *testing.T, cut sim.Cut, want string) (struck bool) {
	fakeclock.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), RunBudget)
		defer cancel()
		w := f.World(t, f.Start)
		err := f.Run(ctx, w, false, &cut)
		struck = w.Struck()
		if err == nil {
			if bad := f.bad(w); bad != "" {
				t.Errorf("%s: the first run said that all is done: %s", cut, bad)
			}
		}
		w.Back()
		if bad := f.converges(ctx, w, want); bad != "" {
			t.Errorf("%s: %s\n(the first run: %v)", cut, bad, err)
		}
	})
	return struck
}

// FaultsOf are the faults that a trace allows, by kind. Reads are polled, and
// only their first and last call can be told again.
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
				add(c, sim.Before, sim.Fails, sim.Loses, sim.Reboots)
			}
			continue
		}
		add(c, sim.Before, sim.Fails, sim.Breaks)
		add(c, sim.After, sim.Fails, sim.Loses, sim.Reboots)
		if strings.HasPrefix(c.Name, "act ") {
			add(c, sim.After, sim.Slays)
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

// Sample draws n of the cuts, 0 for all.
func Sample(cuts []sim.Cut, n int) []sim.Cut {
	if n == 0 || len(cuts) <= n {
		return cuts
	}
	random, drawn := rand.New(rand.NewPCG(*SeedFlag, uint64(len(cuts)))), slices.Clone(cuts)
	random.Shuffle(len(drawn), func(i, j int) { drawn[i], drawn[j] = drawn[j], drawn[i] })
	return drawn[:n]
}

// shards is how many cut runs go on at once.
const shards = 3

// Everywhere stops the workflow at every point at which a kill -9 can leave
// another world, to be run again at once or, every other time, much later; and at a
// sample of its calls in every other way. Without the flag of the same name it is
// content with a few.
func (f Workflow) Everywhere(t *testing.T) {
	if about := f.About; *callsFlag != "" {
		f.About = func(c sim.Call) bool { return strings.Contains(c.Name, *callsFlag) && (about == nil || about(c)) }
	}
	trace, want, points := f.Undisturbed(t)
	var runs []func(*testing.T)
	kills := Some(points)
	for i, p := range kills {
		if i%2 > 0 {
			p.later = muchLater
		}
		runs = append(runs, func(t *testing.T) { f.Killed(t, p, want) })
	}
	var mu sync.Mutex
	struck := map[sim.Fault]int{}
	faults, told := FaultsOf(trace), fmt.Sprintf("%s: killed at %d of %d points", f.Name, len(kills), len(points))
	for _, fault := range []sim.Fault{sim.Fails, sim.Loses, sim.Reboots, sim.EtcdDies, sim.Isolates, sim.Breaks, sim.Slays} {
		for _, cut := range Sample(faults[fault], Tries()) {
			runs = append(runs, func(t *testing.T) {
				hit := f.CutAt(t, cut, want)
				mu.Lock()
				defer mu.Unlock()
				if hit {
					struck[fault]++
				}
			})
		}
	}
	t.Run("all", func(t *testing.T) {
		for shard := range shards {
			t.Run(fmt.Sprint(shard), func(t *testing.T) {
				t.Parallel()
				for i := shard; i < len(runs); i += shards {
					t.Run(fmt.Sprint(i), runs[i])
				}
			})
		}
	})
	for fault := sim.Fails; fault <= sim.Slays; fault++ {
		if n := len(faults[fault]); n > 0 {
			told += fmt.Sprintf("; %s: %d of %d", fault, struck[fault], n)
		}
	}
	t.Log(told)
}

// Walk kills run after run, each at any point of it, until one is let through.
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
	f.Killed(t, Point{Story: strings.Join(story, ", then "), State: state}, want)
}
