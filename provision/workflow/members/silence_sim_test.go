package members_test

import (
	"errors"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// kubeletFallsSilent leaves the last write of a Node's lease, and the node controller's verdict, at this moment.
func kubeletFallsSilent(w *sim.World, name string) {
	now := metav1.Now()
	w.API.Set("leases", kube.NodeLeases, name, coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{ManagedFields: []metav1.ManagedFieldsEntry{{Manager: "kubelet", Time: &now}}},
	})
	n := w.API.Get("nodes", "", name)
	n["status"].(kubeapi.Object)["conditions"] = []corev1.NodeCondition{
		{Type: corev1.NodeReady, Status: corev1.ConditionUnknown, LastTransitionTime: now},
	}
	w.API.Set("nodes", "", name, n)
}

func TestTheSilenceThatTheClusterHasSeenCounts(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	for _, row := range []struct {
		name, host string
		// The kubelet is silent for so long before the host goes off, and the host for so long before the command.
		onlyKubelet, off time.Duration
		clock            time.Duration // of cp-1
		returns          time.Duration // after the command's start; 0: never
		want             time.Duration // until the Node's deletion
	}{
		{name: "a master, dead for long", host: "cp-3", off: 3 * time.Minute, want: 10 * time.Second},
		{name: "a worker, dead for long", host: "w-1", off: 3 * time.Minute, want: 10 * time.Second},
		{name: "a master, dead for a minute", host: "cp-3", off: time.Minute, want: time.Minute},
		{name: "one clock is an hour ahead", host: "w-1", off: time.Minute, clock: time.Hour, want: time.Minute},
		{name: "a master reboots for 110 s", host: "cp-3", off: time.Minute, returns: 50 * time.Second},
		{name: "a worker reboots for 110 s", host: "w-1", off: time.Minute, returns: 50 * time.Second},
		{name: "a master whose kubelet was dead reboots", host: "cp-3", onlyKubelet: 3 * time.Minute, off: 20 * time.Second, returns: 90 * time.Second},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow, w.Host("cp-1").Clock = true, row.clock
				kubeletFallsSilent(w, row.host)
				<-time.After(row.onlyKubelet)
				began := time.Now().Add(row.off)
				w.Destroy(row.host)
				<-time.After(time.Until(began))
				if row.returns > 0 {
					defer time.AfterFunc(row.returns, func() { w.PowerOn(row.host) }).Stop()
				}
				var took time.Duration
				_, err := removeDeadWatched(t, w, c, row.host, func(step string) {
					if step == "delete-node" {
						took = time.Since(began)
					}
				})
				alive, isAlive := errors.AsType[*liveness.AliveError](err)
				switch {
				case row.returns > 0 && (!isAlive || alive.Begun):
					t.Errorf("error %v, want a refusal", err)
				case row.returns == 0 && (err != nil || took < row.want || took > row.want+35*time.Second):
					t.Errorf("the Node was deleted after %s, want %s and a little; error %v", took, row.want, err)
				}
				t.Log(took)
			})
		})
	}
}
