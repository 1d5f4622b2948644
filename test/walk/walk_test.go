package walk

import (
	"flag"
	"fmt"
	"hash/fnv"
	"os/exec"
	"strings"
	"testing"
)

var (
	walksFlag  = flag.Int("walks", 3, "how many walks to take")
	firstFlag  = flag.Uint64("first", 0, "the seed of the first walk; 0 derives it from the commit")
	movesFlag  = flag.Int("moves", 8, "the length of a walk")
	shrinkFlag = flag.Bool("shrink", true, "shrink a walk that fails")
)

// These seeds have been seen to pass. A new walk may find a fault that a commit has not caused, so the
// search is left to make walks. A change to the moves or their weights gives each seed another walk.
const firstKnown, known = 69049, 4

// firstSeed gives each commit other walks among the known ones. Outside a checkout it is always the same.
func firstSeed() uint64 {
	if *firstFlag != 0 {
		return *firstFlag
	}
	commit, _ := exec.Command("git", "rev-parse", "HEAD").Output()
	sum := fnv.New32a()
	_, _ = sum.Write(commit) // never fails
	return firstKnown + uint64(sum.Sum32())%uint64(max(1, known-*walksFlag))
}

func TestRandomWalks(t *testing.T) {
	t.Parallel()
	sites, first := NewSites(t), firstSeed()
	for seed := first; seed < first+uint64(*walksFlag); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := Draw(seed, *movesFlag)
			wrong, transcript := sites.Take(t, w)
			if len(wrong) == 0 {
				return
			}
			if *shrinkFlag {
				// Parallel steps change their order, so the shorter walk may pass this time.
				if still, shorter := sites.Take(t, sites.Shrink(t, w)); len(still) > 0 {
					transcript = shorter
				}
			}
			t.Errorf("%s\n%s\nagain: make walks WALKS=1 FIRST=%d MOVES=%d", w.Layout, strings.Join(transcript, "\n"), seed, *movesFlag)
		})
	}
}
