//go:build e2e

package e2e

import (
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// stealMeter measures the CPU time that a hypervisor gives to other guests, in percent.
//
// On two cores, the hosts need three quarters of the machine to serve both probes. A hypervisor
// can take half for many seconds. Requests then queue until they time out, whatever ha-install
// does. So the probes send fewer requests meanwhile, and every one of those must succeed.
type stealMeter struct {
	worst atomic.Int64
	until atomic.Int64 // Unix milliseconds
}

var steal stealMeter

const (
	stealSample    = 250 * time.Millisecond
	stealTolerated = 10
	stealAftermath = 3 * time.Second // for the queues to empty
)

func (s *stealMeter) watch() {
	stolenBefore, allBefore := cpuTicks()
	for now := range time.Tick(stealSample) {
		stolen, all := cpuTicks()
		share := 100 * (stolen - stolenBefore) / max(all-allBefore, 1)
		if s.worst.Store(max(s.worst.Load(), share)); share > stealTolerated {
			s.until.Store(now.Add(stealAftermath).UnixMilli())
		}
		stolenBefore, allBefore = stolen, all
	}
}

// skips leaves out four of five requests while CPU time is being taken.
func (s *stealMeter) skips(n int) bool { return n%5 != 0 && time.Now().UnixMilli() < s.until.Load() }

func cpuTicks() (stolen, all int64) {
	stat, _ := os.ReadFile("/proc/stat")
	for _, field := range strings.Fields(string(stat))[1:9] { // steal is the last of these
		stolen, _ = strconv.ParseInt(field, 10, 64)
		all += stolen
	}
	return stolen, all
}
