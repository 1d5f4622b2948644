package walk

import (
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/ha-install/ha-install/inventory"
)

// Walk is a cluster, and what happens to it.
type Walk struct {
	Seed   uint64
	Layout Layout
	Moves  []Move
}

// diesMeanwhile names the Move's field Strike, for Draw to leave it out.
const diesMeanwhile = "dies meanwhile"

// SimulatedMoves are those that only the simulator can make.
var SimulatedMoves = slices.Concat([]string{diesMeanwhile, "disarm", "remove balancer"}, troubles, degradations)

// troubles leave a host or the cluster running, but sick.
var troubles = []string{"damage", "kubelet", "fill", "webhook", "timer", "older disk"}

// operations are what a trouble may meet. Those that take hosts or Nodes away for long come more often.
var operations = []string{
	"shutdown", "shutdown", "shutdown", "maintenance", "maintenance", "maintenance",
	"restore", "recover", "replace", "relocate", "upgrade", "reboot", "ca", "endpoint",
}

// dice draws the moves of one walk.
type dice struct {
	*rand.Rand
	without []string
}

// Draw returns the walk of a seed, without the named moves. Every other walk begins with a trouble that meets an
// operation. More often than chance would, it follows a first run with its --finish, a kill with a death, a join
// with a removal, and a finished migration with a command that has the inventory from before.
func Draw(seed uint64, length int, without ...string) Walk {
	d := dice{rand.New(rand.NewPCG(seed, 76)), without}
	var urn []string
	for _, what := range slices.Sorted(maps.Keys(moves)) {
		urn = append(urn, slices.Repeat([]string{what}, moves[what].weight)...)
	}
	w := Walk{Seed: seed, Layout: Layouts[d.IntN(len(Layouts))]}
	w.Layout.Backups = seed%2 == 0 && w.Layout.Mode != inventory.BalancerExternal // an adopted cluster has none by default
	if d.IntN(2) == 0 {
		w.Moves = d.meeting()
	}
	var last Move
	for len(w.Moves) < length {
		last = d.after(last, urn)
		w.Moves = append(w.Moves, last)
	}
	w.Moves = w.Moves[:length]
	return w
}

// pick returns a move of one of the kinds, or the zero Move if all are left out.
func (d dice) pick(kinds ...string) Move {
	kinds = slices.DeleteFunc(slices.Clone(kinds), func(what string) bool { return slices.Contains(d.without, what) })
	if len(kinds) == 0 {
		return Move{}
	}
	return Move{What: kinds[d.IntN(len(kinds))], Which: d.IntN(60), Item: d.IntN(1000)}
}

// meeting has a trouble before an operation, or between its two runs. A timer's backup is then restored.
func (d dice) meeting() []Move {
	trouble, begin := d.pick(slices.Concat(troubles, troubles, degradations)...), d.pick(operations...)
	if trouble.What == "" || begin.What == "" {
		return nil
	}
	all := []Move{trouble, begin}
	if _, lasts := moves[begin.What+" finish"]; lasts {
		if d.IntN(3) > 0 && !slices.Contains(degradations, trouble.What) {
			slices.Reverse(all)
		}
		all = append(all, Move{What: begin.What + " finish"})
	}
	if trouble.What == "timer" {
		all = append(all, Move{What: "restore"})
	}
	return all
}

func (d dice) after(last Move, urn []string) Move {
	migrated := last.What == "endpoint finish" || last.What == "network"
	if migrated && last.undisturbed() && d.IntN(2) == 0 {
		m := d.pick("remove", "remove", "remove", "apply", "restore", "renew")
		m.Old = 1
		return m
	}
	m := d.pick(urn...)
	if _, has := moves[last.What+" finish"]; has && last.Kill == 0 && d.IntN(2) == 0 {
		m.What = last.What + " finish"
	} else if last.What == "fill" && d.IntN(3) == 0 {
		m.What = "disarm"
	} else if last.What == "join" && last.undisturbed() && !slices.Contains(d.without, "remove") && d.IntN(3) > 0 { // most layouts can spare no master
		m.What = "remove"
	} else if last.Kill > 0 && d.IntN(3) == 0 {
		m = d.pick("die", "die", "reinstall", "reinstall", "other dies", "kubelet", "fill")
	}
	switch points := moves[m.What].points; {
	case points == 0:
	case d.IntN(3) == 0:
		m.Kill = 1 + d.IntN(points)
	case d.IntN(4) == 0:
		m.Old = 1 + d.IntN(3)
	case d.IntN(6) == 0 && !slices.Contains(d.without, diesMeanwhile):
		m.Strike = 1 + d.IntN(points)
	}
	return m
}
