package walk

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// A walk accepts any refusal, so this is what notices a verb that always fails.
func TestEachVerbWorksOnAHealthyCluster(t *testing.T) {
	t.Parallel()
	sites := NewSites(t)
	before := map[string]string{"apply": "kubelet", "replace": "reinstall", "disarm": "fill"}
	for _, what := range slices.Sorted(maps.Keys(moves)) {
		if _, lasts := moves[what+" finish"]; lasts || moves[what].points == 0 { // its finish makes it first
			continue
		}
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			layout := threeMasters
			if what == "remove" {
				layout = fourMasters
			}
			sites.Start(t, layout, func(t *testing.T, o *Operator) {
				o.tally = &Tally{}
				first, finishes := strings.CutSuffix(what, " finish")
				if !finishes {
					first = before[what]
				}
				if first != "" {
					o.Make(Move{What: first, Which: 4})
				}
				o.Make(Move{What: what, Which: 4})
				if o.tally.worked[what] != 1 || !maps.Equal(o.tally.worked, o.tally.tried) || len(o.Wrong) > 0 {
					t.Error(strings.Join(o.Transcript, "\n"))
				}
			})
		})
	}
}

func TestAVerbThatHardlyEverWorksFailsTheRun(t *testing.T) {
	t.Parallel()
	var tally Tally
	for i := range enoughTries {
		tally.count("apply", i%2 == 0)
		tally.count("start", i == 0)
	}
	tally.count("reset", false)
	if table, starved := tally.Report(); !slices.Equal(starved, []string{"start"}) {
		t.Errorf("%q lack their share:\n%s", starved, table)
	}
}

func TestEachTroubleMeetsEachLastingOperation(t *testing.T) {
	t.Parallel()
	met := map[[2]string]int{}
	for seed := range uint64(1000) {
		w := Draw(seed, 8)
		met[[2]string{w.Moves[0].What, w.Moves[1].What}]++
		for _, m := range Draw(seed, 8, SimulatedMoves...).Moves {
			if m.Strike > 0 || m.What == "" || slices.Contains(SimulatedMoves, m.What) {
				t.Fatalf("walk %d has the move %+v, which was left out", seed, m)
			}
		}
	}
	for _, operation := range []string{"shutdown", "maintenance"} {
		for _, trouble := range troubles {
			if n := met[[2]string{operation, trouble}]; n < 5 {
				t.Errorf("%d of 1,000 walks begin with %s and %s", n, operation, trouble)
			}
		}
	}
}

func TestAWalkNoticesAnotherCA(t *testing.T) {
	t.Parallel()
	NewSites(t).Start(t, threeMasters, func(t *testing.T, o *Operator) {
		other := host.File{Path: kubehost.PKIDir + "/ca.key", Mode: 0o600, Content: []byte("another")}
		o.pause()
		if _, err := o.World.Host("cp-2").Upload(t.Context(), other); err != nil {
			t.Fatal(err)
		}
		o.check()
		o.says("the walk", strings.Join(o.Wrong, "\n"), "cp-2 gets a "+other.Path+" that no other master has")
	})
}
