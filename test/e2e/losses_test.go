//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// twoOfFiveLost powers off two of five masters, including etcd's leader, under write load. It
// removes them without replacements; the first run is killed and the second finishes. One host
// is then reinstalled, the other is powered on and cleaned, and both rejoin. The part first
// grows the cluster to five masters if necessary.
func twoOfFiveLost(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	if err := theLab.Up(ctx, os.Stderr, moreHosts...); err != nil {
		t.Fatal(err)
	}
	five := with(t, moreHosts...)
	ha(t, "apply", "--yes", five).want(t, 0)
	awaitFaultless(t, five, 3*time.Minute)
	ha(t, "etcd", "move-leader", five, "cp-5").want(t, 0)
	dead, left, workers := []string{"cp-4", "cp-5"}, masters, []string{"w-1", "w-2"}

	ps := startProbes(t, kubeconfigOf(t, five), asTheyAre)
	for _, host := range dead {
		turnOff(t, host)
	}
	ha(t, "remove", "--confirm", "cp-4", five, "cp-4").want(t, 5, "name all dead hosts at once, cp-4 cp-5: ")
	command := slices.Concat([]string{"remove", "--dead", "--confirm", strings.Join(dead, ","), "--backup-directory", t.TempDir(), "-o", "json", five}, dead)
	firstOut := func(line string) bool {
		var e event
		return json.Unmarshal([]byte(line), &e) == nil && e.Kind == "finished" && e.Phase == "remove-member"
	}
	if r := haWatched(t, firstOut, command...); r.code != -1 {
		t.Fatalf("the run was not killed after the first member's removal: exit %d\n%s", r.code, r.tail())
	}
	r := ha(t, command...)
	ps.await(t, 40, time.Minute)
	ps.stop(t, "two of five masters off, and taken out")
	r.want(t, 0)
	t.Logf("after the kill: %s", r.took.Round(100*time.Millisecond))

	three := writeInventory(t, slices.Concat(baseHosts, []string{"w-2"}), nil)
	awaitFaultless(t, three, 2*time.Minute)
	wantMembers(t, left)
	wantNodes(t, three, slices.Concat(left, workers))
	wantBackends(t, left)
	if s, _ := statusOf(t, three); s.Quorum.Numbers.CanLose != 1 || s.Quorum.Numbers.Voters != 3 {
		t.Errorf("numbers %+v, want three voters of which one can be lost", s.Quorum.Numbers)
	}

	bareAgain(t, "cp-4")
	turnOn(t, "cp-5")
	if err := theLab.AwaitLogin(t.Context(), "cp-5", time.Minute); err != nil {
		t.Fatal(err)
	}
	ha(t, "remove", "--confirm", "cp-5", "--backup-directory", t.TempDir(), five, "cp-5").want(t, 0)
	ha(t, "apply", "--yes", five).want(t, 0)
	wantWhole(t, five, allMasters, workers...)
}
