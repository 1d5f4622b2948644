package scenario

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/apply"
	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/fakeclock"
	"github.com/ha-install/ha-install/test/sim"
)

// ApplyAll is `ha-install apply`, to its end. cut may be nil.
func ApplyAll(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, cut *sim.Cut, say func(phase.Event)) (phase.Tally, error) {
	ctx = w.Begin(ctx, cut)
	site := session.Connect(ctx, c, dir, w.Dial)
	defer site.Close()
	run := phase.Runner{Events: say}
	err := apply.Workflow().Run(ctx, site, nil, &run)
	return run.Tally(), err
}

// ofAnyRun leaves out of a snapshot what differs from run to run by nature:
// steps that were tried again, what was moved aside on the way, and who leads.
func ofAnyRun(snapshot string) string {
	var kept []string
	for line := range strings.Lines(snapshot) {
		if before, _, held := strings.Cut(line, `"holderIdentity"`); held {
			line = before + "\n"
		}
		line = restart.ReplaceAllString(line, "restarted")
		if !strings.Contains(line, "/var/lib/ha-install/steps/") && !strings.Contains(line, ".ha-install-") && !strings.Contains(line, layout.PreUpgradeRoot+"/certs-") {
			kept = append(kept, line)
		}
	}
	return strings.Join(kept, "")
}

// restart is when pods were exchanged.
var restart = regexp.MustCompile(`"kubectl.kubernetes.io/restartedAt":"[^"]*"`)

// SameKind names what is made anew by each run, with keys or IDs in it.
func SameKind(p string) string {
	switch {
	case strings.HasPrefix(p, "/etc/kubernetes/") && strings.HasSuffix(p, ".conf"):
		return "a kubeconfig"
	case strings.HasPrefix(p, certs.KubeletDir):
		return "a kubelet's certificate"
	case strings.HasPrefix(p, layout.EtcdMemberDir):
		return "a member's data"
	case p == layout.RestoreFile:
		return "a restore's note"
	}
	return sameSecret(p)
}

// StruckAt tries the faults at every call that is asked for, and wants each to
// have been reached.
func (f Workflow) StruckAt(t *testing.T, cuts func(trace []sim.Call) []sim.Cut) {
	t.Helper()
	trace, want, _ := f.Undisturbed(t)
	all := cuts(trace)
	if len(all) == 0 {
		t.Fatal("no call to cut")
	}
	for _, cut := range Sample(all, FewUnless(len(all))) {
		t.Run(cut.String(), func(t *testing.T) {
			if !f.CutAt(t, cut, want) {
				t.Errorf("the run did not come to the call")
			}
		})
	}
	t.Logf("%s: %d faults", f.Name, len(all))
}

// FewUnless is all of n with -everywhere, else a few.
func FewUnless(n int) int {
	if all, _ := Everywhere(); all {
		return n
	}
	return min(n, 4)
}

// PlanOf is `ha-install plan`.
func PlanOf(ctx context.Context, t testing.TB, w *sim.World, c *inventory.Cluster, dir string) (session.Plan, error) {
	return PlanBy(ctx, t, w, c, dir, func(ctx context.Context, site *session.Session) (session.Plan, error) {
		return apply.Workflow().Plan(ctx, site, nil)
	})
}

// PlanBy makes a plan; it fails the test when a single call writes.
func PlanBy(ctx context.Context, t testing.TB, w *sim.World, c *inventory.Cluster, dir string, make func(context.Context, *session.Session) (session.Plan, error)) (session.Plan, error) {
	ctx = w.Begin(ctx, nil)
	site := session.Connect(ctx, c, dir, w.Dial)
	defer site.Close()
	before, leases := w.Snapshot(nil), w.Leases()
	plan, err := make(ctx, site)
	if w.Leases() != leases {
		t.Error("a plan wrote to etcd")
	}
	for _, call := range w.Trace() {
		if call.Writes {
			t.Errorf("a plan made the call %s: %s", call.Host, call.Name)
		}
	}
	if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
		t.Errorf("a plan changed hosts (-before +after):\n%s", diff)
	}
	return plan, err
}

// InState are the IDs of a plan's steps in one of the states, sorted, each once.
func InState(p session.Plan, states ...phase.State) []string {
	var ids []string
	for _, s := range p.Steps {
		if slices.Contains(states, s.State) {
			ids = append(ids, s.ID())
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Changing runs apply and returns the IDs of the phases that changed something.
func Changing(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string) ([]string, error) {
	var ids []string
	_, err := ApplyAll(ctx, w, c, dir, nil, func(e phase.Event) {
		if e.Kind == phase.Finished {
			ids = append(ids, phase.Phase{Name: e.Phase, Host: e.Host}.ID())
		}
	})
	slices.Sort(ids)
	return slices.Compact(ids), err
}

// ComparePlan makes a plan, applies, and compares the two: what was to change
// has changed, nothing else has but what could not be known.
func ComparePlan(ctx context.Context, t testing.TB, story string, w *sim.World, c *inventory.Cluster, dir string) session.Plan {
	plan, err := PlanOf(ctx, t, w, c, dir)
	if err != nil {
		t.Errorf("%s: plan: %v", story, err)
		return plan
	}
	changed, err := Changing(ctx, w, c, dir)
	if err != nil {
		t.Errorf("%s: apply: %v", story, err)
		return plan
	}
	CompareWith(t, story, plan, changed)
	return plan
}

// CompareWith compares a plan with the IDs of the phases that have changed something.
func CompareWith(t testing.TB, story string, plan session.Plan, changed []string) {
	for _, id := range InState(plan, phase.ToChange) {
		if !slices.Contains(changed, id) {
			t.Errorf("%s: the plan says that %s would change, and it did not", story, id)
		}
	}
	for _, id := range changed {
		if !slices.Contains(InState(plan, phase.ToChange, phase.NotKnown), id) {
			t.Errorf("%s: %s has changed, and the plan did not say so", story, id)
		}
	}
	if plan.NoChanges() != (len(changed) == 0) {
		t.Errorf("%s: the plan says nothing to do: %t; what changed: %q", story, plan.NoChanges(), changed)
	}
}

// heldBefore is the CA set that some master holds together with the
// encryption key: from then on it is the cluster's.
func heldBefore(w *sim.World, c *inventory.Cluster) string {
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		if _, ok := h.Files[templates.EncryptionConfigPath]; ok && FingerprintOn(h) != "" {
			return FingerprintOn(h)
		}
	}
	return ""
}

// Running is a world in which apply has come to its end.
func Running(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) {
	t.Helper()
	if _, err := ApplyAll(context.Background(), w, c, dir, nil, nil); err != nil {
		t.Fatal(err)
	}
}

// MadeBy is the world that f leaves of bare hosts of the inventory.
func MadeBy(t *testing.T, c *inventory.Cluster, f func(t *testing.T, w *sim.World)) *sim.State {
	t.Helper()
	var state *sim.State
	fakeclock.Run(t, func(t *testing.T) {
		w := NewWorld(t, c)
		w.Slow = true
		f(t, w)
		w.Begin(t.Context(), nil) // what a run of its own counted is no concern of the next
		state = w.Keep()
	})
	return state
}

// Finished is a cluster that apply has made of bare hosts of have's inventory, in a
// world that has all hosts of c. Many tests begin with the same one, which is made once.
func Finished(t *testing.T, have, c *inventory.Cluster) *sim.State {
	t.Helper()
	of, err := json.Marshal([]*inventory.Cluster{have, c})
	if err != nil {
		t.Fatal(err)
	}
	first, _ := clustersMade.LoadOrStore(string(of), &clusterMade{})
	made := first.(*clusterMade)
	made.Do(func() {
		dirs := BaseDirs(t)
		made.state = MadeBy(t, c, func(t *testing.T, w *sim.World) { Running(t, w, have, dirs[0]) })
	})
	if made.state == nil {
		t.Fatal("the cluster could not be made: see the test that tried first")
	}
	return made.state
}

type clusterMade struct {
	sync.Once
	state *sim.State
}

// clustersMade has one for each pair of inventories.
var clustersMade sync.Map

// Given are the inventory and the CA directory of a run: a cluster that was
// made keeps its CA set; until then each run has its own to give.
func Given(w *sim.World, c *inventory.Cluster, dirs [2]string, again bool) (*inventory.Cluster, string) {
	dir := dirs[0]
	if again {
		dir = dirs[1]
	}
	if heldBefore(w, c) != "" {
		c = WithoutCA(c)
	}
	return c, dir
}

// Applying is `ha-install apply` as a workflow.
func Applying(name string, c *inventory.Cluster, start *sim.State, dirs [2]string) Workflow {
	return Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, again bool, cut *sim.Cut) error {
			with, dir := Given(w, c, dirs, again)
			_, err := ApplyAll(ctx, w, with, dir, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string { return Unfinished(w, c) },
	}
}

// Resetting is `ha-install reset`; in the end apply has to work again.
func Resetting(name string, c *inventory.Cluster, start *sim.State, dirs [2]string) Workflow {
	return Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			w.MayEnd = true
			return ResetAll(ctx, w, c, cut)
		},
		Wrong: func(w *sim.World) string { return AfterReset(w, c) },
		Then: func(ctx context.Context, w *sim.World) error {
			if _, err := ApplyAll(ctx, w, c, dirs[1], nil, nil); err != nil {
				return fmt.Errorf("apply after reset: %w", err)
			}
			if bad := append(w.Broken(), Unfinished(w, c)); strings.Join(bad, "") != "" {
				return fmt.Errorf("apply after reset: %q", bad)
			}
			return nil
		},
	}
}

// UnequalSecrets says in what masters and balancers differ that all have in common.
func UnequalSecrets(w *sim.World, c *inventory.Cluster) []string {
	var wrong []string
	first := w.Host(c.ControlPlanes()[0].Name)
	set, key := FingerprintOn(first), string(first.Files[templates.EncryptionConfigPath].Content)
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		if set == "" || !sameCA(h, first) && FingerprintOn(h) != set {
			wrong = append(wrong, ih.Name+" and "+first.Name()+" have different CA sets")
		}
		if string(h.Files[templates.EncryptionConfigPath].Content) != key || key == "" {
			wrong = append(wrong, ih.Name+" and "+first.Name()+" have different encryption keys")
		}
	}
	for _, ih := range c.Balancers() {
		if ca := string(w.Host(ih.Name).Files[templates.HAProxyCAPath].Content); ca != string(first.Files[kubehost.PKIDir+"/ca.crt"].Content) {
			wrong = append(wrong, ih.Name+" trusts another CA than the masters have")
		}
	}
	return wrong
}

// Unfinished says what a cluster lacks that apply has called done.
func Unfinished(w *sim.World, c *inventory.Cluster) string {
	wrong := UnequalSecrets(w, c)
	var want []string
	for _, ih := range c.ControlPlanes() {
		want = append(want, ih.Name+" voter")
	}
	votes := w.Votes()
	slices.Sort(votes)
	if strings.Join(votes, ",") != strings.Join(want, ",") {
		wrong = append(wrong, fmt.Sprintf("members %q", votes))
	}
	for _, name := range w.API.Names("secrets") {
		if strings.Contains(name, "bootstrap-token") {
			wrong = append(wrong, "the token "+name+" is left")
		}
	}
	if out := w.Drained(); len(out) > 0 {
		wrong = append(wrong, fmt.Sprintf("still drained: %q", out))
	}
	for _, ih := range c.Spec.Hosts {
		if _, left := w.Host(ih.Name).Files[kubehost.DiscoveryFile]; left {
			wrong = append(wrong, ih.Name+" still has a token on its disk")
		}
	}
	return strings.Join(wrong, "; ")
}

// Dressed is the test's cluster with labels and taints on its Nodes.
func Dressed(t *testing.T) *inventory.Cluster {
	c := clusters.Prod()
	for i := range c.Spec.Hosts {
		if h := &c.Spec.Hosts[i]; h.Role != inventory.RoleLoadBalancer {
			h.Labels = map[string]string{"site": "east"}
			h.Taints = []inventory.Taint{{Key: "dedicated", Value: "x", Effect: "NoSchedule"}}
		}
	}
	return c
}

// FiveMasters is c with two masters and a worker more.
func FiveMasters(c *inventory.Cluster) *inventory.Cluster {
	five := *c
	five.Spec.Hosts = slices.Clone(c.Spec.Hosts)
	for i, name := range []string{"cp-4", "cp-5", "w-2"} {
		role := inventory.RoleControlPlane
		if name == "w-2" {
			role = inventory.RoleWorker
		}
		address := fmt.Sprintf("198.51.100.%d", 40+i)
		five.Spec.Hosts = append(five.Spec.Hosts, inventory.Host{Name: name, Address: address, InternalAddress: address, Role: role})
	}
	return &five
}

// NotTheLock leaves out how the lock is taken: it is the same in each workflow.
func NotTheLock(c sim.Call) bool { return c.Name != "lock" && c.Name != "raise" }
