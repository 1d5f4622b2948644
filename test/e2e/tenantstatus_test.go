//go:build e2e

package e2e

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

// noFalseAlarmWithTenants runs status beside the database's operator and its webhooks: a hundred times at rest, all the
// time while keys are rotated, and in the pause of each rotation.
func noFalseAlarmWithTenants(t *testing.T) {
	all := prepareTenants(t)
	l := all.install(t, lab.DefaultVersion)
	path := all.inventory(t, lab.DefaultVersion)
	awaitFaultless(t, path, 2*time.Minute)
	wantPasses(t, path, 100, "at rest")
	l.check(t, "a hundred runs of status")
	whileStatusRuns(t, path, "certs", encryptionVerb, path)
	wantPasses(t, path, 10, "in the pause of "+encryptionVerb)
	whileStatusRuns(t, path, "certs", encryptionVerb, "--finish", path)
	whileStatusRuns(t, path, "certs", "rotate-ca", path)
	wantPasses(t, path, 10, "in the pause of rotate-ca")
	l.use(t, kubeconfigOf(t, path))
	restartTenants(t)
	whileStatusRuns(t, path, "certs", "rotate-ca", "--finish", path)
	wantPasses(t, path, 10, "after the rotations")
}

func wantPasses(t *testing.T, path string, runs int, when string) {
	t.Helper()
	for i := range runs {
		if r := ha(t, "status", "--timeout", "15s", path); !passes(r) {
			t.Errorf("%s, run %d:\n%s", when, i+1, r.tail())
		}
	}
}

// pathCauses are false while a verb restarts the masters. Status may name the master that is down.
var pathCauses = []string{
	"stored-unreadable", "master-differs", "member-foreign", "call-fails", "kubelet-unreachable", "webhook-hangs", "controller-stalled",
}

// whileStatusRuns runs a verb, which must succeed, and status beside it again and again.
func whileStatusRuns(t *testing.T, path string, args ...string) {
	t.Helper()
	ended := make(chan result)
	go func() { ended <- ha(t, args...) }()
	for runs, passed := 0, 0; ; runs++ {
		select {
		case r := <-ended:
			r.want(t, 0)
			t.Logf("%q took %s; %d of %d runs of status passed meanwhile", args[:len(args)-1], r.took.Round(time.Second), passed, runs)
			return
		case <-time.After(2 * time.Second):
		}
		r := ha(t, "status", "--timeout", "15s", "-o", "json", path)
		var s struct{ Causes []struct{ Kind, Text string } }
		if err := json.Unmarshal([]byte(r.stdout), &s); err != nil {
			t.Errorf("%v:\n%s", err, r.tail())
		}
		for _, c := range s.Causes {
			if slices.Contains(pathCauses, c.Kind) {
				t.Errorf("during %q: %s: %s", args, c.Kind, c.Text)
			}
		}
		if passes(r) {
			passed++
		}
	}
}
