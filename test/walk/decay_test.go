package walk

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
)

func (o *Operator) decay(name, item string) {
	o.t.Helper()
	if err := o.World.Decay(name, item); err != nil {
		o.t.Fatal(err)
	}
}

func (o *Operator) nodeMeta(name string) kubeapi.Object {
	meta, _ := o.World.API.Get("nodes", "", name)["metadata"].(kubeapi.Object)
	return meta
}

func (o *Operator) wantNothingAboutWorker(after string) {
	o.t.Helper()
	if st := o.Status(o.Current()); st.State != quorum.Pass || strings.Contains(strings.Join(st.Warnings, "\n"), "w-1: ") {
		o.t.Fatalf("after %s: %q %q", after, st.Problems, st.Warnings)
	}
}

func TestEachDeclaredItemThatIsLiveIsMissedAndBroughtBack(t *testing.T) {
	t.Parallel()
	withCilium := Layouts[slices.IndexFunc(Layouts, func(l Layout) bool { return l.Plugin == inventory.CNICilium })]
	var rows []sequence
	for _, l := range []Layout{threeMasters, withCilium} {
		rows = append(rows, sequence{l.String(), l, func(t *testing.T, o *Operator) {
			for _, item := range apply.DeclaredLive(o.Current()) {
				o.decay("w-1", item.Name)
				st := o.Status(o.Current())
				if item.Kind == "name servers" {
					o.says("status", strings.Join(st.Warnings, "\n"), "w-1: its DNS pod forwards to 198.51.100.54", "run ha-install apply INVENTORY")
				} else if len(st.Causes) == 0 || st.Causes[0].Kind != "node-decayed" || st.Causes[0].Command != "ha-install apply INVENTORY" {
					t.Fatalf("without the %s %s: %+v %q", item.Kind, item.Name, st.Causes, st.Problems)
				}
				o.must("apply INVENTORY")
				o.says("apply", o.Said, "w-1: ")
				if left := o.World.Host("w-1").Decayed(); len(left) > 0 {
					t.Fatalf("apply has left %q", left)
				}
			}
			o.wantNothingAboutWorker("the last repair")
			o.says("the Node", fmt.Sprint(o.nodeMeta("w-1")), "ha-install.io/pod-started")
		}})
	}
	takeAll(t, rows)
}

// failSandboxes leaves a pod on w-1 whose sandbox has failed twice.
func (o *Operator) failSandboxes(message string) {
	began := metav1.NewTime(time.Now().Add(-30 * time.Second))
	o.World.API.Set("pods", "shop", "stuck", corev1.Pod{
		Spec: corev1.PodSpec{NodeName: "w-1"},
		Status: corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{
			{Type: corev1.PodReadyToStartContainers, Status: corev1.ConditionFalse, LastTransitionTime: began},
		}},
	})
	uid, _ := o.World.API.Get("pods", "shop", "stuck")["metadata"].(kubeapi.Object)["uid"].(string)
	o.World.API.Set("events", "shop", "stuck.1", corev1.Event{
		InvolvedObject: corev1.ObjectReference{UID: types.UID(uid)}, Source: corev1.EventSource{Host: "w-1"},
		Reason: "FailedCreatePodSandBox", Message: "Failed to create pod sandbox: " + message, Count: 2, LastTimestamp: metav1.Now(),
	})
}

func TestADecayedNodeHasACure(t *testing.T) {
	t.Parallel()
	const noTask = "rpc error: code = Unknown desc = failed to create containerd task: too many open files"
	rebuilds := func(name string) func(*testing.T, *Operator) {
		return func(t *testing.T, o *Operator) {
			uid, h := o.nodeMeta(name)["uid"], o.World.Host(name)
			images := len(h.Images)
			o.World.DamageRuntime(name)
			if c := o.Status(o.Current()).Causes; len(c) == 0 || c[0].Kind != "runtime-damaged" || c[0].Command != "ha-install replace INVENTORY "+name {
				t.Fatalf("causes: %+v", c)
			}
			o.must("replace INVENTORY " + name)
			o.wantNothingAboutWorker("replace")
			if o.nodeMeta(name)["uid"] != uid || len(h.Images) != images || !slices.Contains(h.Aside, "/var/lib/containerd") {
				t.Errorf("the Node was %s and is %s; %d of %d images; aside: %q", uid, o.nodeMeta(name)["uid"], len(h.Images), images, h.Aside)
			}
		}
	}
	rows := []sequence{
		{"a worker's database is damaged", threeMasters, rebuilds("w-1")},
		{"a master's database is damaged", threeMasters, rebuilds("cp-2")},
		{"a worker lacks the space for its images twice", threeMasters, func(t *testing.T, o *Operator) {
			h := o.World.Host("w-1")
			h.Filled = 30<<20 - 100<<10
			err := o.Run("ha-install replace INVENTORY w-1", o.Current(), Kill{})
			if !strings.Contains(fmt.Sprint(err), "free for containerd, and needs") || len(h.Aside) > 0 {
				t.Errorf("moved aside %q: %v", h.Aside, err)
			}
			h.Filled = 0
		}},
		{"a new pod refutes a failed sandbox", threeMasters, func(t *testing.T, o *Operator) {
			o.failSandboxes(noTask)
			c := o.Status(o.Current()).Causes
			if len(c) == 0 || c[0].Kind != "sandbox-failed" || !strings.HasPrefix(c[0].LastWords, "failed to create containerd task") {
				t.Fatalf("causes: %+v", c)
			}
			o.must("apply INVENTORY")
			o.wantNothingAboutWorker("apply")
		}},
		{"a pod without a controller is not evicted", threeMasters, func(t *testing.T, o *Operator) {
			o.decay("w-1", "veth")
			pod := o.World.API.Get("pods", "shop", sim.TenantPod)
			delete(pod["metadata"].(kubeapi.Object), "ownerReferences")
			o.World.API.Set("pods", "shop", sim.TenantPod, pod)
			err := o.Run("ha-install apply INVENTORY", o.Current(), Kill{})
			if err == nil || !strings.Contains(err.Error(), "did not evict shop/"+sim.TenantPod) {
				t.Fatalf("apply: %v", err)
			}
			o.must("replace INVENTORY w-1")
			if o.World.API.Get("pods", "shop", sim.TenantPod) == nil {
				t.Error("replace has deleted the pod")
			}
		}},
		{"pods that are cut off get one restart", threeMasters, func(t *testing.T, o *Operator) {
			o.World.CutPods("w-1", "cp-2")
			began, err := time.Now(), o.Run("ha-install apply INVENTORY", o.Current(), Kill{})
			if err == nil || !strings.Contains(err.Error(), "a restart of our pods there did not help") || time.Since(began) > settle+2*time.Minute {
				t.Errorf("after %s: %v", time.Since(began), err)
			}
			o.says("apply", o.Said, "w-1: restarted kube-flannel/", "cp-2: restarted kube-flannel/")
			o.World.CutPods()
		}},
		{"a healthy master is not lost", threeMasters, func(_ *testing.T, o *Operator) {
			o.refuses("replace INVENTORY cp-2", o.Current(), "cp-2 is not lost")
		}},
	}
	for _, phase := range []string{"drain", "reset-runtime", "configure", "start-kubelet"} { // status must lead on from each
		rows = append(rows, sequence{"replace is killed after " + phase, threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("replace INVENTORY w-1", phase)
		}})
	}
	takeAll(t, rows)
}
