package members_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// withDatabase puts a pod and its attached volume on a Node, and a pod that tolerates every taint.
func withDatabase(w *sim.World, node string, finalizers ...string) {
	w.API.Set("pods", "kube-system", "db-0", corev1.Pod{Spec: corev1.PodSpec{NodeName: node}})
	w.API.Set("pods", "kube-system", "agent", corev1.Pod{
		Spec: corev1.PodSpec{NodeName: node, Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}}},
	})
	w.API.Set("volumeattachments", "", "csi-db-0", storagev1.VolumeAttachment{
		ObjectMeta: metav1.ObjectMeta{Finalizers: finalizers}, Spec: storagev1.VolumeAttachmentSpec{NodeName: node},
	})
}

// removeDeadWatched runs `ha-install remove --dead`, and calls at before each step. It returns the notices.
func removeDeadWatched(t *testing.T, w *sim.World, c *inventory.Cluster, dead string, at func(step string)) (string, error) {
	t.Helper()
	target, o, err := members.RemoveDeadTarget(scenario.WithoutCA(c), []string{dead})
	if err != nil {
		t.Fatal(err)
	}
	o.Backup, w.MayLeave = scenario.BackupsIn(w), []string{dead}
	ctx := w.Begin(t.Context(), nil)
	s := session.Connect(ctx, target, "", w.Dial)
	defer func() { _ = s.Close() }()
	var said []string
	run := phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Started {
			at(e.Phase)
		}
		if e.Kind == phase.Notice {
			said = append(said, e.Message)
		}
	}}
	err = members.Replace(o).Run(ctx, s, nil, &run)
	return strings.Join(said, "\n"), err
}

func TestADeadHostsPodsAndVolumesLeaveBeforeItsNode(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	for _, row := range []struct {
		name       string
		finalizers []string
		attached   bool
		least      time.Duration
	}{
		{name: "a driver that works"},
		{name: "a driver that hangs", finalizers: []string{"external-attacher/test"}, attached: true, least: time.Minute},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				withDatabase(w, "w-1", row.finalizers...)
				w.Destroy("w-1")
				began := map[string]time.Time{}
				said, err := removeDeadWatched(t, w, c, "w-1", func(step string) {
					began[step] = time.Now()
					if tainted := w.OutOfService(); step == "delete-node" && !slices.Equal(tainted, []string{"w-1"}) {
						t.Errorf("%q are out of service before the Node goes", tainted)
					}
				})
				if err != nil || leftovers(w, c, []string{"w-1"}) != "" {
					t.Fatalf("error %v, %s", err, leftovers(w, c, []string{"w-1"}))
				}
				if w.API.Peek("pods", "kube-system", "db-0") != nil || w.API.Peek("pods", "kube-system", "agent") == nil {
					t.Errorf("the pods are %q", w.API.Names("pods"))
				}
				attached := len(w.API.Names("volumeattachments")) > 0
				if attached != row.attached || strings.Contains(said, "VolumeAttachment csi-db-0") != row.attached {
					t.Errorf("attached: %t; the run said: %s", attached, said)
				}
				if took := began["delete-node"].Sub(began["release-pods"]); took < row.least || took > row.least+5*time.Second {
					t.Errorf("the release took %s, want %s", took, row.least)
				}
			})
		})
	}
}

func TestAHostThatReturnsBeforeTheTaintKeepsItsPods(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		withDatabase(w, "w-1")
		w.Destroy("w-1")
		_, err := removeDeadWatched(t, w, c, "w-1", func(step string) {
			if step == "release-pods" {
				w.PowerOn("w-1")
			}
		})
		if !errors.As(err, new(*liveness.AliveError)) || len(w.OutOfService()) > 0 || w.API.Peek("pods", "kube-system", "db-0") == nil {
			t.Errorf("error %v, out of service %q, pods %q", err, w.OutOfService(), w.API.Names("pods"))
		}
	})
}
