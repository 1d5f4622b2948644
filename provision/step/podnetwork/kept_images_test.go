package podnetwork

import (
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestOnlyTheImageIsTakenFromARunningDaemonSet(t *testing.T) {
	objects, err := netpolicy.Objects(clusters.Prod(), "router:new")
	if err != nil {
		t.Fatal(err)
	}
	wanted, running := objects[len(objects)-1], &appsv1.DaemonSet{}
	running.Spec.Template.Spec.Containers = []corev1.Container{{Name: "kube-router", Image: "router:old"}, {Name: "other", Image: "other"}}
	before := fmt.Sprint(wanted)
	kept, err := withImagesOf(running, wanted)
	if err != nil || fmt.Sprint(kept) != strings.Replace(before, "router:new", "router:old", 1) || fmt.Sprint(wanted) != before {
		t.Errorf("got %v, %v\nfrom %v", kept, err, wanted)
	}
}
