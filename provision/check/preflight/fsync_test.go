package preflight

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"

	"github.com/ha-install/ha-install/provision/remote/host"
)

func TestFsyncThresholds(t *testing.T) {
	rows := []struct {
		name   string
		slow   int    // of 100 writes
		each   string // how long these take, in s
		want   Severity
		within time.Duration
	}{
		{"all quick", 0, "", OK, time.Millisecond},
		{"one outlier of 100 is allowed", 1, "0.9", OK, time.Millisecond},
		{"two slow ones are the p99", 2, "0.02", Warning, 20 * time.Millisecond},
		{"two very slow ones are a burst", 2, "0.9", Warning, 900 * time.Millisecond},
		{"a disk that is too slow for etcd", 50, "0.2", Error, 200 * time.Millisecond},
		{"dd writes small times with an exponent", 100, "9.1e-05", OK, 91 * time.Microsecond},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			var b strings.Builder
			for i := range 100 {
				s := "0.001"
				if i < row.slow {
					s = row.each
				}
				fmt.Fprintf(&b, "1+0 records in\n2300 bytes (2.3 kB, 2.2 KiB) copied, %s s, 1 MB/s\n", s)
			}
			f, err := parseFsync([]byte(b.String()))
			if err != nil || f.Samples != 100 || f.P99 != row.within {
				t.Fatalf("%+v, %v", f, err)
			}
			if v := decideFsync(f, inventory.FailoverStandard); v[0].Severity != row.want {
				t.Errorf("%+v", v)
			}
		})
	}
	if _, err := parseFsync([]byte("dd: failed to open: Read-only file system")); err == nil {
		t.Error("output without timings was accepted")
	}
}

func TestSlowDiskIsMeasuredAgain(t *testing.T) {
	calls := 0
	probe := func(_ context.Context, name string, _ host.Command) ([]byte, error) {
		calls++
		return fmt.Appendf(nil, "copied, %v s,", []float64{0.5, 0.4, 0.002}[calls-1]), nil
	}
	if v := measureFsync(t.Context(), probe, testCluster(), "cp-1"); v[0].Severity != OK || calls != 3 {
		t.Errorf("%+v after %d runs", v, calls)
	}
}

func TestFastFailoverNeedsAFasterDisk(t *testing.T) {
	slow := Fsync{Samples: 100, P99: 70 * time.Millisecond, Mean: 20 * time.Millisecond}
	for failover, want := range map[inventory.Failover]Severity{"": Warning, inventory.FailoverFast: Error} {
		if v := decideFsync(slow, failover); v[0].Severity != want {
			t.Errorf("failover %q: %+v", failover, v)
		}
	}
}
