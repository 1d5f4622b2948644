package provision

import (
	"context"
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/test/clusters"
)

// withDomains gives every host a domain. Two names differ only in it, and one is as long as a name may be.
func withDomains(t *testing.T) *inventory.Cluster {
	t.Helper()
	data, err := json.Marshal(clusters.Prod())
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer("lb-1", "lb-1.example.com", "lb-2", "lb-2.example.com", "w-1", "w-1.example.com",
		"cp-1", "cp.a.example.com", "cp-2", "cp.b.example.com", "cp-3", "last."+strings.Repeat("a", 46)+".example.com").Replace(string(data))
	c, _, err := inventory.Parse("domains.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestHostNamesWithADomain(t *testing.T) {
	t.Parallel()
	c, dir := withDomains(t), baseDirs(t)[0]
	bubble(t, func(t *testing.T) {
		w, ctx, masters := newWorld(t, c), t.Context(), namesOf(c.ControlPlanes())
		w.Host(masters[1]).Calls, w.Host(masters[2]).Calls = "cp", "last"
		running(t, w, ofOlder(c), dir)
		for _, name := range masters {
			if !strings.Contains(strings.Join(w.Votes(), ","), name+" voter") {
				t.Errorf("no member %s in %q", name, w.Votes())
			}
			if !strings.Contains(string(w.Host("lb-1.example.com").Files["/etc/haproxy/haproxy.cfg"].Content), "server "+name+" ") {
				t.Errorf("HAProxy has no server %s", name)
			}
		}
		comesThrough(t, w, c, dir)
		if _, err := renewAll(ctx, w, withoutCA(c), RenewOptions{All: true}, nil); err != nil {
			t.Fatal(err)
		}
		if tally, err := applyAll(ctx, w, c, dir, nil, nil); err != nil || tally.Changed != 0 || joined(w, c) != "" {
			t.Errorf("a second apply changed %d phases: %v %s", tally.Changed, err, joined(w, c))
		}
		site := Connect(w.Begin(ctx, nil), c, dir, w.Dial)
		if st := TakeStatus(ctx, site); len(st.Problems) > 0 {
			t.Errorf("status: %q", st.Problems)
		}
		if name, _ := site.masterCalled(ctx, "cp"); name != masters[1] {
			t.Errorf("the hostname cp is taken for %s", name)
		}
		site.Close()
		if _, err := removable(c, "w-1"); err == nil || !strings.Contains(err.Error(), "did you mean w-1.example.com?") {
			t.Errorf("remove w-1: %v", err)
		}
		if _, err := removeHost(ctx, w, withoutCA(c), RemoveOptions{Host: masters[2], Force: true}, nil); err != nil || len(w.Votes()) != 2 {
			t.Errorf("remove: %v, members %q", err, w.Votes())
		}
	})
}

// A Node cannot be renamed.
func TestANewNameOfARunningNodeIsRefused(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), baseDirs(t)[0]
	bubble(t, func(t *testing.T) {
		w := newWorld(t, c)
		running(t, w, c, dir)
		for i, suffix := range map[int]string{3: ".example.com", 5: "-new"} {
			renamed, before := clusters.Prod(), w.Snapshot(nil)
			renamed.Spec.Hosts[i].Name += suffix
			ctx := w.Begin(t.Context(), nil)
			site := Connect(ctx, renamed, dir, func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
				ih.Name = strings.TrimSuffix(ih.Name, suffix) // the same machine
				return w.Dial(ctx, c, ih, dir)
			})
			err := ApplyWorkflow().Run(ctx, site, nil, &phase.Runner{})
			site.Close()
			if diff := cmp.Diff(before, w.Snapshot(nil)); err == nil || !strings.Contains(err.Error(), "cannot rename") || diff != "" {
				t.Errorf("%v\n%.1000s", err, diff)
			}
		}
	})
}

// Only the script's loop over the leases runs here: the rest ends processes.
func TestLeasesAreReleasedByHostname(t *testing.T) {
	t.Parallel()
	_, loop, _ := strings.Cut(endColumn, "for lease in")
	loop, _, _ = strings.Cut(loop, "done\n")
	const stubs = `node=cp-1.example.com signed=$1
uname() { echo cp-1; }
kubectl() { case $5 in get) echo "$signed" ;; patch) echo released ;; esac; }
`
	for holder, want := range map[string]int{"cp-1_x": 2, "cp-1.example.com_x": 2, "cp-10_x": 0} {
		out, err := exec.CommandContext(t.Context(), "sh", "-euc", stubs+"for lease in"+loop+"done", "sh", holder).CombinedOutput()
		if err != nil || strings.Count(string(out), "released") != want {
			t.Errorf("%s: %q, %v", holder, out, err)
		}
	}
}
