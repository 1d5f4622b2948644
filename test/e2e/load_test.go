//go:build e2e

package e2e

import (
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// worstSteal is the largest share of the CPU time, in percent, that a hypervisor has taken. It
// excuses nothing, but helps to read a failure.
var worstSteal atomic.Int64

func watchSteal() {
	before := readCPUTicks()
	for range time.Tick(250 * time.Millisecond) {
		now := readCPUTicks()
		worstSteal.Store(max(worstSteal.Load(), 100*(now.stolen-before.stolen)/max(now.all-before.all, 1)))
		before = now
	}
}

type cpuTicks struct{ stolen, all int64 }

func readCPUTicks() (ticks cpuTicks) {
	const steal = 8 // its column in the first line
	stat, _ := os.ReadFile("/proc/stat")
	for _, field := range strings.Fields(string(stat))[:steal+1] {
		ticks.stolen, _ = strconv.ParseInt(field, 10, 64) // the label counts as 0
		ticks.all += ticks.stolen
	}
	return ticks
}
