package adopt_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/adopt"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/golden"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// foreign is a running cluster that kubeadm made.
type foreign struct {
	*inventory.Cluster
	start *sim.State
	dir   string
}

func newForeign(t *testing.T, packages bool) foreign {
	c, dir := scenario.ForeignCluster(packages), scenario.BaseDirs(t)[0]
	return foreign{scenario.WithoutCA(c), scenario.ForeignState(t, c, dir), dir}
}

func (f foreign) in(t *testing.T, test func(*testing.T, *sim.World)) {
	fakeclock.Run(t, func(t *testing.T) { test(t, f.start.World(t, f.Cluster)) })
}

// adopted returns the cluster after its adoption.
func (f foreign) adopted(t *testing.T) foreign {
	f.in(t, func(t *testing.T, w *sim.World) {
		if err := scenario.Adopt(t.Context(), w, f.Cluster, f.dir, false, nil); err != nil {
			t.Fatal(err)
		}
		w.Begin(t.Context(), nil)
		f.start = w.Keep()
	})
	return f
}

func (f foreign) newer() *inventory.Cluster {
	c := *f.Cluster
	c.Spec.Kubernetes.Version, c.Spec.Software = clusters.WantedVersion, clusters.Prod().Spec.Software
	return &c
}

func describe(t *testing.T, w *sim.World, f foreign) (adopt.Description, error) {
	t.Helper()
	d, err := adopt.Describe(w.Begin(t.Context(), nil), adopt.Source{
		Address: clusters.Host(f.Cluster, "cp-2").Address,
		Dial: func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
			i := slices.IndexFunc(f.Spec.Hosts, func(h inventory.Host) bool { return h.Address == ih.Address })
			return w.Dial(ctx, c, f.Spec.Hosts[i], dir)
		},
	})
	if i := slices.IndexFunc(w.Trace(), func(c sim.Call) bool { return c.Writes }); i >= 0 {
		t.Errorf("it wrote: %v", w.Trace()[i])
	}
	return d, err
}

func edit(w *sim.World, hosts, path, old, new string) {
	for name := range strings.FieldsSeq(hosts) {
		f := w.Host(name).Files[path]
		w.Host(name).Put(path, 0o600, strings.Replace(string(f.Content), old, new, 1))
	}
}

func editConfig(w *sim.World, old, new string) {
	cm := w.API.Get("configmaps", "kube-system", layout.KubeadmConfigMap)
	data := cm["data"].(kubeapi.Object)
	data[layout.KubeadmConfigKey] = strings.Replace(data[layout.KubeadmConfigKey].(string), old, new, 1)
	w.API.Set("configmaps", "kube-system", layout.KubeadmConfigMap, cm)
}

const allMasters = "cp-1 cp-2 cp-3"

func TestEditsThatAllMastersShareGoIntoTheInventory(t *testing.T) {
	t.Parallel()
	f := newForeign(t, true)
	f.in(t, func(t *testing.T, w *sim.World) {
		edit(w, allMasters, layout.APIServerManifest, "    - kube-apiserver\n", "    - kube-apiserver\n    - --event-ttl\n    - 2h\n    - --oidc-username-claim=email\n")
		edit(w, allMasters, layout.APIServerManifest, "resources: {}", "resources: {requests: {memory: 2Gi}}")
		edit(w, "cp-3", "/var/lib/kubelet/kubeadm-flags.env", "--node-ip", "--cloud-provider=external --hostname-override=cp-3 --node-ip")
		edit(w, "cp-1", "/etc/kubernetes/manifests/kube-vip.yaml", "", "kind: Pod")
		for name := range strings.FieldsSeq(allMasters) {
			n := w.API.Get("nodes", "", name)
			delete(n["spec"].(kubeapi.Object), "taints")
			w.API.Set("nodes", "", name, n)
		}
		d, err := describe(t, w, f)
		if err != nil || len(d.Obstacles) > 0 {
			t.Fatal(err, d.Obstacles)
		}
		golden.Check(t, "described.yaml", append(d.Inventory, "# "+strings.Join(d.Notes, "\n# ")+"\n"...))
		c, _, err := inventory.Parse("described.yaml", d.Inventory)
		if err != nil {
			t.Fatal(err)
		}
		c.Spec.Software = f.Spec.Software
		if err := scenario.Adopt(t.Context(), w, c, f.dir, false, nil); err != nil {
			t.Error(err)
		}
	})
}

func TestRefusalsComeAtOnceAndChangeNothing(t *testing.T) {
	t.Parallel()
	f := newForeign(t, true)
	f.in(t, func(t *testing.T, w *sim.World) {
		edit(w, "cp-2", "/etc/kubernetes/enc/enc.yaml", "theirs", "another")
		delete(w.Host("cp-3").Files, "/etc/kubernetes/pki/ca.key")
		edit(w, "cp-1", layout.APIServerManifest, "    - kube-apiserver\n", "    - kube-apiserver\n    - --v=4\n")
		edit(w, "cp-1 cp-2", layout.APIServerManifest, "    - --oidc-client-id=kubernetes\n", "")
		edit(w, "w-1", "/var/lib/kubelet/config.yaml", "maxPods: 200", "maxPods: 250")
		edit(w, "cp-3", "/var/lib/kubelet/kubeadm-flags.env", "--node-ip", "--cloud-provider=external --node-ip")
		editConfig(w, "kind: ClusterConfiguration", "kind: ClusterConfiguration\nimageRepository: registry.example.com")
		delete(w.Host("w-1").Packages, "kubelet")
		n := w.API.Get("nodes", "", "w-1")
		n["status"].(kubeapi.Object)["nodeInfo"].(kubeapi.Object)["containerRuntimeVersion"] = "cri-o://1.35.0"
		w.API.Set("nodes", "", "w-1", n)
		w.Begin(t.Context(), nil)
		before := w.Snapshot(nil)
		err := scenario.Adopt(t.Context(), w, f.Cluster, f.dir, false, nil)
		if !errors.As(err, new(*failure.ConflictError)) {
			t.Fatal(err)
		}
		golden.Check(t, "refusals.txt", []byte(err.Error()+"\n"))
		if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
			t.Error(diff)
		}
	})
}

func TestOtherLayoutsAreRefusedByName(t *testing.T) {
	t.Parallel()
	f := newForeign(t, false)
	for want, change := range map[string][2]string{
		"Kubespray":               {"/etc/kubernetes/pki", "/etc/kubernetes/ssl"},
		"etcd is external":        {"  local:", "  external:"},
		"etcd's data is in /data": {"/var/lib/etcd", "/data"},
		"older than":              {"v1beta4", "v1beta3"},
	} {
		f.in(t, func(t *testing.T, w *sim.World) {
			editConfig(w, change[0], change[1])
			if _, err := describe(t, w, f); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("want %q: %v", want, err)
			}
		})
	}
}

func TestOtherVerbsRefuseAWrongStory(t *testing.T) {
	t.Parallel()
	f := newForeign(t, true)
	refused := func(t *testing.T, w *sim.World, c *inventory.Cluster, want string) {
		before := w.Snapshot(nil)
		if _, err := scenario.ApplyAll(t.Context(), w, c, f.dir, nil, nil); err == nil || !strings.Contains(err.Error(), want) || w.Snapshot(nil) != before {
			t.Errorf("want %q, and no change: %v", want, err)
		}
	}
	f.in(t, func(t *testing.T, w *sim.World) {
		refused(t, w, f.Cluster, "not adopted yet: cp-1, cp-2, cp-3, w-1")
		plan, err := scenario.PlanBy(t.Context(), t, w, f.newer(), f.dir, func(ctx context.Context, s *session.Session) (session.Plan, error) {
			return upgrade.Workflow(upgrade.Options{Backup: scenario.BackupsIn(w)}).Plan(ctx, s, nil)
		})
		if err != nil || plan.NoChanges() {
			t.Errorf("upgrade --plan: %v", err)
		}
	})
	f.adopted(t).in(t, func(t *testing.T, w *sim.World) {
		ours := *f.Cluster
		ours.Spec.Adopted = nil
		refused(t, w, &ours, "the inventory has no spec.adopted")
		delete(w.Host("cp-3").Files, layout.MarkerFile)
		refused(t, w, f.Cluster, "not adopted yet: cp-3")
	})
	own := clusters.Prod()
	start := scenario.InstalledState(t, own, own)
	fakeclock.Run(t, func(t *testing.T) {
		c := f.newer()
		refused(t, start.World(t, own), c, "ha-install made cp-1")
	})
}

func TestUndoEndsWithTheFirstChange(t *testing.T) {
	t.Parallel()
	f := newForeign(t, false).adopted(t)
	f.in(t, func(t *testing.T, w *sim.World) {
		if _, err := scenario.UpgradeAll(t.Context(), w, f.newer(), f.dir, nil); err != nil {
			t.Fatal(err)
		}
		if err := scenario.Adopt(t.Context(), w, f.newer(), f.dir, true, nil); err == nil || !strings.Contains(err.Error(), `"upgrade" has changed the cluster`) {
			t.Error(err)
		}
	})
}
