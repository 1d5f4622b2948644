//go:build e2e

package e2e

import (
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// loadMeter slows the probes down while the lab's machine lacks the CPU time to serve them.
//
// On two cores, the hosts need three quarters of the machine to serve both probes. A hypervisor or a
// booting master can take half for many seconds. Requests and health checks then queue until they time
// out, whatever ha-install does. So the probes send fewer requests meanwhile, with the same deadline.
type loadMeter struct {
	worstSteal atomic.Int64 // percent
	saturated  atomic.Bool
	slowUntil  atomic.Int64 // Unix milliseconds
	skipped    atomic.Int64 // requests
}

var cpuLoad loadMeter

const (
	loadSample     = 250 * time.Millisecond
	stealTolerated = 10 // percent
	idleNeeded     = 5  // percent
	queuedAfter    = 200 * time.Millisecond
	loadAftermath  = 3 * time.Second // for the queues to empty
	slowRate       = 4               // requests a second
)

func (m *loadMeter) watch() {
	before := readCPUTicks()
	for range time.Tick(loadSample) {
		now := readCPUTicks()
		all := max(now.all-before.all, 1)
		stolen := 100 * (now.stolen - before.stolen) / all
		m.worstSteal.Store(max(m.worstSteal.Load(), stolen))
		m.saturated.Store(100*(now.idle-before.idle)/all < idleNeeded)
		if stolen > stealTolerated {
			m.slowDown()
		}
		before = now
	}
}

func (m *loadMeter) slowDown() { m.slowUntil.Store(time.Now().Add(loadAftermath).UnixMilli()) }

// skips says whether a probe of this rate leaves out its nth request.
func (m *loadMeter) skips(n, rate int) bool {
	if n%max(rate/slowRate, 1) == 0 || time.Now().UnixMilli() >= m.slowUntil.Load() {
		return false
	}
	m.skipped.Add(1)
	return true
}

// meteredTransport slows the probes down when a request is late and no core is idle. Neither is
// enough alone: an outage must meet the full rate, and so must a busy machine that keeps up.
type meteredTransport struct {
	next  http.RoundTripper
	meter *loadMeter
}

func (t meteredTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	late := time.AfterFunc(queuedAfter, func() {
		if t.meter.saturated.Load() {
			t.meter.slowDown()
		}
	})
	defer late.Stop()
	return t.next.RoundTrip(request)
}

type cpuTicks struct{ idle, stolen, all int64 }

func readCPUTicks() (ticks cpuTicks) {
	const idle, iowait, steal = 4, 5, 8 // columns of the first line
	stat, _ := os.ReadFile("/proc/stat")
	for column, field := range strings.Fields(string(stat))[:steal+1] {
		n, _ := strconv.ParseInt(field, 10, 64) // the label counts as 0
		ticks.all += n
		switch column {
		case idle, iowait:
			ticks.idle += n
		case steal:
			ticks.stolen = n
		}
	}
	return ticks
}

type answerAfter time.Duration

func (d answerAfter) RoundTrip(*http.Request) (*http.Response, error) {
	<-time.After(time.Duration(d))
	return &http.Response{Body: http.NoBody}, nil
}

func TestProbesSlowDownOnlyUnderOverload(t *testing.T) {
	const rate = 20
	for _, row := range []struct {
		name        string
		saturated   bool
		took, later time.Duration
		wantSkipped int64
	}{
		{"an outage on an idle machine", false, time.Second, 0, 0},
		{"a busy machine that keeps up", true, queuedAfter / 2, time.Second, 0},
		{"overload", true, time.Second, 0, rate - slowRate},
		{"after the overload", true, time.Second, loadAftermath, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var meter loadMeter
			meter.saturated.Store(row.saturated)
			response, err := meteredTransport{answerAfter(row.took), &meter}.RoundTrip(&http.Request{})
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			<-time.After(row.later)
			for n := range rate {
				meter.skips(n, rate)
			}
			if got := meter.skipped.Load(); got != row.wantSkipped {
				t.Errorf("%s: %d of %d requests left out, want %d", row.name, got, rate, row.wantSkipped)
			}
		})
	}
}
