//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// forgetful is how long masters without data get to attempt a rejoin. Kubelets restart etcd at
// once, after 10 s and after 20 s.
const forgetful = 15 * time.Second

// emptied (fault 10) empties the data directories of two masters, including the one that
// bootstrapped the cluster. If they rejoined under their old IDs, they would form a majority
// that lacks acknowledged writes, and the third would lose those too. They must stay out until
// their data is back or they are replaced.
func emptied(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 2*time.Minute)
	ids := memberIDs(t, masters)
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	ps.await(t, 40, time.Minute)

	onEach(t, masters[:2], fmt.Sprintf(swapData, "mv /var/lib/etcd/member "+heldData))
	for began := time.Now(); time.Since(began) < forgetful; {
		if s, r := statusOf(t, path); s.Quorum.State == "PASS" || s.Quorum.State == "DEGRADED" { // on a busy machine it may be UNKNOWN
			t.Errorf("%s after two masters lost their data: %s\n%s", time.Since(began).Round(time.Second), s.Quorum.State, r.stdout)
			break
		}
	}
	_, r := statusOf(t, path)
	for _, host := range masters[:2] {
		if want := host + ": its etcd data is missing"; !strings.Contains(r.stdout, want) {
			t.Errorf("status does not say %q:\n%s", want, r.stdout)
		}
	}
	onEach(t, masters[:2], fmt.Sprintf(swapData, "rm -rf /var/lib/etcd/member; mv "+heldData+" /var/lib/etcd/member"))

	whole := awaitFaultless(t, path, 3*time.Minute)
	ps.await(t, 40, time.Minute)
	ps.readBack(t, "two masters without their data for a while")
	t.Logf("healthy %s after their data was put back", whole.Round(100*time.Millisecond))
	if now := memberIDs(t, masters); now != ids {
		t.Errorf("the members were\n%s\nand are\n%s", ids, now)
	}
}
