package walk

import (
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

var (
	walksFlag  = flag.Int("walks", 3, "how many walks to take")
	firstFlag  = flag.Uint64("first", 0, "the seed of the first walk; 0 takes known ones, by the commit")
	movesFlag  = flag.Int("moves", 8, "the length of a walk")
	shrinkFlag = flag.Bool("shrink", true, "shrink a walk that fails")
	passedFlag = flag.String("passed", "", "append the seeds that pass to this file, such as testdata/known-seeds")
)

// known has the seeds that were seen to pass, one to a line. A new walk may find a fault that a commit has not caused,
// so the search is left to make walks. A change to the moves or their weights gives each seed another walk.
//
//go:embed testdata/known-seeds
var known string

// seeds gives each commit other walks among the known ones. Outside a checkout they are always the same.
func seeds(t *testing.T) (all []uint64) {
	for n := uint64(0); *firstFlag != 0 && n < uint64(*walksFlag); n++ {
		all = append(all, *firstFlag+n)
	}
	if all != nil {
		return all
	}
	commit, _ := exec.Command("git", "rev-parse", "HEAD").Output()
	lines, at := strings.Fields(known), int(crc32.ChecksumIEEE(commit)>>1)
	for n := range min(*walksFlag, len(lines)) {
		seed, err := strconv.ParseUint(lines[(at+n)%len(lines)], 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, seed)
	}
	return all
}

// judgeShares prints the table even if the run passes.
func judgeShares(t *testing.T, tally *Tally) {
	table, starved := tally.Report()
	if *firstFlag != 0 {
		fmt.Print(table)
	}
	if len(starved) > 0 {
		t.Errorf("the verbs of these moves hardly ever work: %s", strings.Join(starved, ", "))
	}
}

// record appends a seed to the file of -passed.
func record(t *testing.T, seed uint64) {
	if *passedFlag == "" {
		return
	}
	f, err := os.OpenFile(*passedFlag, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	_, err = fmt.Fprintln(f, seed)
	if err = errors.Join(err, f.Close()); err != nil {
		t.Error(err)
	}
}

func TestRandomWalks(t *testing.T) {
	t.Parallel()
	sites := NewSites(t)
	t.Cleanup(func() { judgeShares(t, &sites.Tally) })
	for _, seed := range seeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := Draw(seed, *movesFlag)
			wrong, transcript := sites.Take(t, w)
			if len(wrong) == 0 {
				record(t, seed)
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
