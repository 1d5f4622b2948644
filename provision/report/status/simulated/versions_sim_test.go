package simulated

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// versionsIn is `ha-install versions` in a world; it fails the test when
// anything is changed.
func versionsIn(ctx context.Context, t *testing.T, w *sim.World, c *inventory.Cluster, dir string, dial session.Dial) status.Versions {
	t.Helper()
	before := w.Snapshot(nil)
	sess := session.ConnectAsync(ctx, c, dir, dial)
	defer sess.Close()
	v := status.CollectVersions(ctx, sess)
	if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
		t.Errorf("asking for versions changed (-before +after):\n%s", diff)
	}
	return v
}

func TestVersionsOfACluster(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		v := versionsIn(w.Begin(t.Context(), nil), t, w, c, dirs[0], w.Dial)
		if v.State != status.VersionsNone || v.Err() != nil || len(v.Hosts[2].Pods)+len(v.Hosts[2].Programs) > 0 {
			t.Errorf("of bare hosts: %s, %v, %v", v.State, v.Err(), v.Hosts[2])
		}
		scenario.MustApply(t, w, c, dirs[0])
		node := w.API.Get("nodes", "", "w-1")
		node["status"].(map[string]any)["nodeInfo"] = map[string]any{"kubeletVersion": "v1.36.3"}
		w.API.Set("nodes", "", "w-1", node)
		ctx := w.Begin(t.Context(), nil)
		v = versionsIn(ctx, t, w, c, dirs[0], w.Dial)
		if v.State != status.VersionsCurrent || v.Err() != nil || !v.Offer.Bundle || v.Offer.Programs["kubelet"] != "1" {
			t.Errorf("%s: %s, %v, offered %v", v.State, v.Summary, v.Err(), v.Offer)
		}
		if n := len(slices.DeleteFunc(w.Trace(), func(c sim.Call) bool { return !strings.HasPrefix(c.Name, "sh ...") })); n != len(v.Hosts) {
			t.Errorf("%d commands for %d hosts, want one each", n, len(v.Hosts))
		}
		cp1, w1, lb1 := v.Hosts[2], v.Hosts[5], v.Hosts[0]
		if cp1.Pods["kube-scheduler"] != "v1.36.3" || len(cp1.Pods) != 4 || cp1.Programs["kubeadm"] != "v1.36.3" || cp1.Programs["runc"] != "1.1.5+ds1" {
			t.Errorf("cp-1: %v", cp1)
		}
		if w1.Node != "v1.36.3" || len(w1.Pods) > 0 || w1.Programs["containerd"] != "v2.4.2" {
			t.Errorf("w-1: %v", w1)
		}
		if !lb1.Balances || lb1.Programs["haproxy"] != "2.6.12-1+deb12u4" || lb1.Programs["keepalived"] != "v2.2.7" || len(lb1.Programs) != 2 {
			t.Errorf("lb-1: %v", lb1)
		}

		cp2 := w.Host("cp-2")
		cp2.Put("/usr/local/bin/kubelet", 0o755, "the program kubelet v1.35.4")
		const manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"
		cp2.Put(manifest, 0o600, strings.ReplaceAll(string(cp2.Files[manifest].Content), "v1.36.3", "v1.35.4"))
		began := time.Now()
		v = versionsIn(w.Begin(t.Context(), nil), t, w, c, dirs[0], func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
			if ih.Name == "cp-3" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return w.Dial(ctx, c, ih, dir)
		})
		var unreachable *session.UnreachableError
		if v.State != status.VersionsMixed || !strings.HasSuffix(v.Summary, "not seen: cp-3") || !errors.As(v.Err(), &unreachable) {
			t.Errorf("%s: %s, %v", v.State, v.Summary, v.Err())
		}
		if took := time.Since(began); took > timing.MinConnectWait+time.Second || v.Took.Duration() < timing.MinConnectWait {
			t.Errorf("a host that does not answer cost %s (said: %s)", took, v.Took)
		}
	})
}

func TestVersionsWithoutABundle(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		v := versionsIn(w.Begin(t.Context(), nil), t, w, c, t.TempDir(), w.Dial)
		if v.Offer.Bundle || !strings.Contains(v.Offer.Err, "bundle.tar") || v.Offer.Kubernetes != "v1.36.3" || !strings.HasSuffix(v.Summary, "the inventory wants v1.36.3") {
			t.Errorf("%+v: %s", v.Offer, v.Summary)
		}
	})
}
