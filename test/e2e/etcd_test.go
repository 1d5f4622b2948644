//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// members is what `etcd members -o json` says.
type members struct {
	State   string
	Leader  string
	Alarms  []struct{}
	Members []struct {
		Name, Host, Role, Version string
		Healthy                   bool
		DBSize, DBInUse, DBQuota  int64
		Behind                    uint64
	}
}

func membersOf(t *testing.T, path string) members {
	t.Helper()
	r := ha(t, "etcd", "members", "-o", "json", path)
	r.want(t, 0)
	var m members
	if err := json.Unmarshal([]byte(r.stdout), &m); err != nil {
		t.Fatalf("%v\n%s", err, r.tail())
	}
	return m
}

// etcdMembers lists the members and moves leadership under load: to each master by name, to
// the best follower, and to the current leader. No write may fail.
func etcdMembers(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 3*time.Minute)
	now := membersOf(t, path)
	if now.State != "PASS" || len(now.Members) != len(masters) || len(now.Alarms) != 0 {
		t.Fatalf("%+v", now)
	}
	for i, m := range now.Members {
		if m.Host != masters[i] || m.Name != masters[i] || m.Role != "voter" || !m.Healthy || m.DBSize < m.DBInUse || m.DBInUse <= 0 || m.DBQuota <= 0 || m.Version == "" || m.Behind > 1000 {
			t.Errorf("%+v", m)
		}
	}
	if r := ha(t, "etcd", "alarms", "list", path); r.code != 0 || !strings.Contains(r.stdout, "no alarm is raised  (PASS)") {
		t.Errorf("no alarm: %s\n%s", r.stdout, r.tail())
	}
	ha(t, "etcd", "move-leader", path, "w-1").want(t, 3, "w-1 is not a master in the inventory")
	// Two rounds, because a faulty transfer drops writes for milliseconds only.
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	moves, before := 0, now.Leader
	for _, to := range slices.Concat(masters, masters, []string{"", ""}) {
		args := []string{"etcd", "move-leader", path}
		if to != "" {
			args = append(args, to)
		}
		began := time.Now()
		ha(t, args...).want(t, 0)
		took := time.Since(began).Round(100 * time.Millisecond)
		after := membersOf(t, path).Leader
		if to != "" && after != to || to == "" && after == before {
			t.Errorf("to %q: %s led, %s leads", to, before, after)
		}
		if after != before {
			moves++
			t.Logf("leadership went from %s to %s: %s", before, after, took)
		}
		before = after
	}
	if r := ha(t, "etcd", "move-leader", "-o", "json", path, before); r.code != 0 || r.changed(t) != 0 {
		t.Errorf("moving leadership to the current leader: %s", r.tail())
	}
	if moves < 7 {
		t.Errorf("%d moves, want 7 or more", moves)
	}
	ps.unnoticed(t, fmt.Sprintf("leadership moved %d times", moves))
}
