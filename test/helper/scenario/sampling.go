package scenario

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/ha-install/ha-install/test/fake/sim"
)

// Test flags that select the kill points and faults.
var (
	everywhereFlag = flag.Bool("everywhere", false, "try every kill point, and -cuts faults of each other kind")
	cutsFlag       = flag.Int("cuts", 4, "with -everywhere, faults tried of each kind and workflow; 0 tries all")
	seedFlag       = flag.Uint64("seed", 1, "random seed for sampling")
	callsFlag      = flag.String("calls", "", "interrupt only calls whose name contains this text, such as 'lease end'")
)

// Everywhere reports whether to try every kill point, and how many faults of each kind.
//
// HA_INSTALL_EVERYWHERE=N means -everywhere -cuts N. Unlike custom flags, it lets go test cache
// the results. The cache only sees variables read during a test, so do not read it at init
// time.
func Everywhere() (bool, int) {
	if n, err := strconv.Atoi(os.Getenv("HA_INSTALL_EVERYWHERE")); err == nil {
		return true, n
	}
	return *everywhereFlag, *cutsFlag
}

// Seed returns HA_INSTALL_SEED, or else -seed. The daily workflow sets a new one.
func Seed() uint64 {
	if n, err := strconv.ParseUint(os.Getenv("HA_INSTALL_SEED"), 10, 64); err == nil {
		return n
	}
	return *seedFlag
}

// triedFaults is how many faults of each kind and workflow make test-everywhere tries. A commit draws only among
// those, because an untried one may find a fault that the commit has not caused.
const triedFaults = 2

// FewPoints is the number of kill points tried without -everywhere.
const FewPoints = 10

// SamplePoints returns all with -everywhere, else FewPoints evenly spaced elements. HA_INSTALL_SAMPLE,
// which may be any text, chooses the place within each interval.
func SamplePoints[T any](all []T) []T {
	if everything, _ := Everywhere(); everything || len(all) <= FewPoints {
		return all
	}
	few, places := make([]T, FewPoints), sha256.Sum256([]byte(os.Getenv("HA_INSTALL_SAMPLE")))
	for i := range few {
		interval := all[i*len(all)/FewPoints : (i+1)*len(all)/FewPoints]
		few[i] = interval[int(places[i])*len(interval)/256]
	}
	return few
}

// splitOffTwo takes one element from each half, chosen by HA_INSTALL_SAMPLE. Of FewPoints, one has an odd index
// and one an even index, so that both delays of a rerun are among them.
func splitOffTwo[T any](all []T) (two, rest []T) {
	half := max(1, len(all)/2)
	place := int(sha256.Sum256([]byte(os.Getenv("HA_INSTALL_SAMPLE")))[FewPoints]) % half
	for i, one := range all {
		if i == place || i == place+half {
			two = append(two, one)
		} else {
			rest = append(rest, one)
		}
	}
	return two, rest
}

// SampleSize returns n with -everywhere, else at most 4.
func SampleSize(n int) int {
	if all, _ := Everywhere(); all {
		return n
	}
	return min(n, 4)
}

// FaultsPerKind returns the number of faults to try of each kind; 0 means all.
func FaultsPerKind() int {
	if all, cuts := Everywhere(); all {
		return cuts
	}
	return 1
}

// Sample draws n cuts by Seed; 0 returns all. HA_INSTALL_SAMPLE chooses a single one. It ranks each cut by a hash of its own name,
// because the order and number of parallel calls vary: a failed run must draw the same cuts again.
func Sample(cuts []sim.Cut, n int) []sim.Cut {
	if n == 0 || len(cuts) <= n {
		return cuts
	}
	rank := map[sim.Cut][]byte{}
	for _, c := range cuts {
		sum := sha256.Sum256(fmt.Append(nil, Seed(), c))
		rank[c] = sum[:]
	}
	ranked := slices.SortedFunc(slices.Values(cuts), func(a, b sim.Cut) int { return bytes.Compare(rank[a], rank[b]) })
	if n == 1 {
		place := sha256.Sum256(fmt.Append(nil, os.Getenv("HA_INSTALL_SAMPLE"), ranked[0]))
		ranked = ranked[place[0]%triedFaults:]
	}
	return ranked[:n]
}
