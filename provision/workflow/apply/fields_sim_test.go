package apply_test

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/hostlist"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/provision/workflow/migrate/addresses"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// fieldsDir has inventories that together use every field, and below files what they refer to. Each is a
// spec, whose keys replace those of base.yaml.
const fieldsDir = "testdata/fields"

// needServers are the fields that only take effect with a server to download from or to log in to. They decide
// where content comes from or goes, so no comparison with a host reads them.
var needServers = []string{
	"spec.addons[].login", "spec.addons[].repository", "spec.addons[].sha256", "spec.addons[].version", "spec.backup.copies[].ssh",
	"spec.software.extraTrust", "spec.software.mirror", "spec.software.mirrorFor", "spec.software.skipSignatures", "spec.software.trust", "spec.software.versions",
}

func fieldCases(t *testing.T) []string {
	files, err := filepath.Glob(fieldsDir + "/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no inventories in %s: %v", fieldsDir, err)
	}
	return files
}

func specOf(t *testing.T, file string) (spec map[string]any) {
	data, err := os.ReadFile(file)
	if err == nil {
		err = yaml.UnmarshalStrict(data, &spec)
	}
	if err != nil {
		t.Fatal(err)
	}
	return spec
}

// fieldsOf returns the paths of a type's fields. If set is not nil, it returns only those that set has.
func fieldsOf(kind reflect.Type, path string, set any) (paths []string) {
	switch kind.Kind() {
	case reflect.Pointer:
		return fieldsOf(kind.Elem(), path, set)
	case reflect.Slice:
		if kind.Elem().Kind() != reflect.Struct {
			break
		}
		if set == nil {
			return fieldsOf(kind.Elem(), path+"[]", nil)
		}
		for _, item := range set.([]any) {
			paths = append(paths, fieldsOf(kind.Elem(), path+"[]", item)...)
		}
		return paths
	case reflect.Struct:
		object, _ := set.(map[string]any)
		for field := range kind.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if name != "" && (set == nil || object[name] != nil) {
				paths = append(paths, fieldsOf(field.Type, path+"."+name, object[name])...)
			}
		}
		return paths
	}
	return []string{path}
}

func TestEveryFieldHasAnInventory(t *testing.T) {
	spec := reflect.TypeFor[inventory.Spec]()
	used := []string{"spec.ssh.hostKeys", "spec.groups[].ssh.hostKeys"} // validate refuses these
	for _, file := range fieldCases(t) {
		used = append(used, fieldsOf(spec, "spec", specOf(t, file))...)
	}
	for _, field := range fieldsOf(spec, "spec", nil) {
		exempt := slices.ContainsFunc(needServers, func(section string) bool { return strings.HasPrefix(field+".", section+".") })
		if !exempt && !slices.Contains(used, field) {
			t.Errorf("no inventory in %s sets %s; give it a value that people would use", fieldsDir, field)
		}
	}
}

// loadFieldCase returns the inventory, and a directory with all that it refers to.
func loadFieldCase(t *testing.T, file string) (*inventory.Cluster, string) {
	dir := scenario.BaseDirs(t)[0]
	if err := os.CopyFS(dir, os.DirFS(fieldsDir+"/files")); err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(dir + "/pki/ca.crt")
	if block, _ := pem.Decode(ca); err != nil || block == nil {
		t.Fatalf("no CA: %v", err)
	}
	spec := specOf(t, fieldsDir+"/base.yaml")
	maps.Copy(spec, specOf(t, file))
	text, err := json.Marshal(map[string]any{
		"apiVersion": inventory.APIVersion, "kind": inventory.Kind, "metadata": map[string]string{"name": "east-1"}, "spec": spec,
	})
	if err != nil {
		t.Fatal(err)
	}
	c, _, err := hostlist.ParseInventory(dir+"/inventory.yaml", []byte(strings.ReplaceAll(string(text), `"THE-CA"`, fmt.Sprintf("%q", ca))))
	if err != nil {
		t.Fatal(err)
	}
	cilium := cmp.Or(c.Spec.Network.CNI.Cilium.Version, inventory.DefaultCiliumVersion)
	scenario.WriteBundleFor(t, dir+"/full.tar", c.Spec.Kubernetes.Version, map[string]string{"": "1"},
		bundle.Item{Path: "addons/" + upstream.CiliumChartName, Kind: bundle.KindAddon, Version: cilium, Mode: 0o644},
		namedPackage("open-iscsi"), namedPackage("nfs-common"), namedPackage("nvme-cli"))
	s := &session.Session{Cluster: c, BaseDir: dir}
	if err := cmp.Or(inputs.ValidateRendered(s), inventory.Join(inputs.StrictIssues(s)...)); err != nil {
		t.Fatal(err)
	}
	return c, dir
}

func namedPackage(name string) bundle.Item {
	return bundle.Item{
		Path: "packages/" + name + ".deb", Kind: bundle.KindPackage, Mode: 0o644, NeededBy: []string{name}, Package: &bundle.Package{Name: name, Version: "1"},
	}
}

// installFieldCase lets kubeadm seem to have made an adopted cluster.
func installFieldCase(t *testing.T, c *inventory.Cluster, dir string) *sim.State {
	if c.IsAdopted() {
		return scenario.ForeignState(t, c, dir)
	}
	return scenario.BuildState(t, c, func(t *testing.T, w *sim.World) {
		if c.Spec.LoadBalancer.Mode == inventory.BalancerExternal {
			w.Outside = &sim.Outside{}
		}
		scenario.MustApply(t, w, c, dir)
	})
}

// startCilium gives its workloads the status that the simulator has no controller for.
func startCilium(w *sim.World) {
	for resource, name := range map[string]string{"daemonsets": "cilium", "deployments": "cilium-operator"} {
		o := w.API.Get(resource, "kube-system", name)
		if o == nil {
			continue
		}
		count := cmp.Or[any](o["spec"].(kubeapi.Object)["replicas"], len(w.API.Names("nodes")))
		status := kubeapi.Object{"observedGeneration": 1, "conditions": []kubeapi.Object{{"type": "Available", "status": "True"}}}
		for _, field := range strings.Fields("desiredNumberScheduled currentNumberScheduled updatedNumberScheduled numberAvailable numberReady " +
			"replicas updatedReplicas readyReplicas availableReplicas") {
			status[field] = count
		}
		o["metadata"].(kubeapi.Object)["generation"], o["status"] = 1, status
		w.API.Set(resource, "kube-system", name, o)
	}
}

// patchManifests does what the first owner's kubeadm has done.
func patchManifests(t *testing.T, w *sim.World, c *inventory.Cluster) {
	for _, ih := range c.ControlPlanes() {
		for component, patch := range c.Spec.Adopted.Patches {
			h, path := w.Host(ih.Name), staticpod.Path(component)
			pods, err := drift.Pods(h.Files[path].Content)
			if err != nil {
				t.Fatal(err)
			}
			pod, err := drift.Patched(pods[0], patch)
			text, unwritten := yaml.Marshal(pod)
			if err := cmp.Or(err, unwritten); err != nil {
				t.Fatal(err)
			}
			h.Put(path, 0o600, string(text))
		}
	}
}

// A cloud's controller, or a flag in /etc/default/kubelet, overrules the address that the inventory gives a kubelet.
func TestANodeMayGetItsAddressFromElsewhere(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		n := w.API.Get("nodes", "", "w-1")
		n["status"].(kubeapi.Object)["addresses"] = []kubeapi.Object{{"type": "InternalIP", "address": "192.0.2.31"}}
		w.API.Set("nodes", "", "w-1", n)
		wantNoComplaint(t, w, c, dir)
	})
}

func TestARenamedNodeIsFoundAtItsSecondCard(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	c.Spec.Hosts[5].KubeletArgs = []inventory.Arg{{Name: "node-ip", Value: "192.0.2.31"}}
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		n := w.API.Get("nodes", "", "w-1")
		w.API.Remove("nodes", "", "w-1")
		w.API.Set("nodes", "", "former", n)
		if _, err := scenario.PlanOf(t.Context(), t, w, c, dir); !strings.Contains(fmt.Sprint(err), "w-1 is in the cluster as former") {
			t.Errorf("got %v", err)
		}
	})
}

// No check may take what the inventory asks for as a fault, a difference or an edit by hand.
func TestAClusterAgreesWithEveryFieldOfItsInventory(t *testing.T) {
	t.Setenv("SHOP_PASSWORD", "a password")
	for _, file := range scenario.SamplePoints(fieldCases(t)) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".yaml"), func(t *testing.T) {
			c, dir := loadFieldCase(t, file)
			start := installFieldCase(t, c, dir)
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				startCilium(w)
				if c.Spec.LoadBalancer.IPv6VIP != "" { // the simulator then takes the VIPs from keepalived's file
					w.Endpoints = []string{c.Spec.Endpoint.Address()}
				}
				if c.IsAdopted() {
					patchManifests(t, w, c)
					if err := scenario.Adopt(t.Context(), w, c, dir, false, nil); err != nil {
						t.Fatal(err)
					}
				}
				wantNoComplaint(t, w, c, dir)
			})
		})
	}
}

func wantNoComplaint(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) {
	ctx := w.Begin(t.Context(), nil)
	s := session.ConnectAsync(ctx, c, dir, w.Dial)
	st := status.Collect(ctx, s)
	_ = s.Close() // it has only read
	if st.State != quorum.Pass || len(st.Problems)+len(st.Warnings)+len(st.Causes) > 0 {
		t.Errorf("status is %s\nproblems: %q\nwarnings: %q\ncauses: %v", st.State, st.Problems, st.Warnings, st.Causes)
	}
	if plan, err := scenario.PlanOf(t.Context(), t, w, c, dir); err != nil || !plan.NoChanges() {
		t.Errorf("the plan changes %q, and %v", scenario.InState(plan, phase.ToChange, phase.NotKnown), err)
	}
	tally, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, func(e phase.Event) {
		if e.Kind == phase.Notice && (strings.Contains(e.Message, "upgrade") || strings.Contains(e.Message, "compare")) {
			t.Errorf("a second apply says: %s", e.Message)
		}
	})
	if err != nil || tally.Changed > 0 {
		t.Errorf("a second apply changes %d steps, and %v", tally.Changed, err)
	}
	if c.IsAdopted() { // it has no addresses of ours to move
		return
	}
	moves, err := scenario.PlanBy(t.Context(), t, w, c, dir, func(ctx context.Context, s *session.Session) (session.Plan, error) {
		return addresses.Workflow(addresses.Options{Backup: scenario.BackupsIn(w)}).Plan(ctx, s, nil)
	})
	if err != nil || !moves.NoChanges() {
		t.Errorf("migrate addresses would change %q, and %v", scenario.InState(moves, phase.ToChange, phase.NotKnown), err)
	}
}
