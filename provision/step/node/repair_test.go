package node

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestDecideRepair(t *testing.T) {
	t.Parallel()
	const (
		role  = "label " + roleKey + ", label " + corev1.LabelNodeExcludeBalancers
		taint = "taint " + roleKey + ":NoSchedule"
	)
	marked := func(taints ...corev1.Taint) *corev1.Node {
		return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{roleKey: ""}}, Spec: corev1.NodeSpec{Taints: taints}}
	}
	cordoned := func(by string) *corev1.Node {
		return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{kube.CordonedBy: by}}}
	}
	adopted := func(c *inventory.Cluster) { c.Spec.Adopted = &inventory.Adoption{} }
	for name, row := range map[string]struct {
		host    string
		taints  []inventory.Taint
		cluster func(*inventory.Cluster)
		node    *corev1.Node
		want    []string
	}{
		"a whole master":                       {host: "cp-2", node: marked(corev1.Taint{Key: roleKey, Effect: corev1.TaintEffectNoSchedule})},
		"a softened taint stays":               {host: "cp-2", node: marked(corev1.Taint{Key: roleKey, Effect: corev1.TaintEffectPreferNoSchedule})},
		"a deleted master":                     {host: "cp-2", want: []string{"registers the missing Node again", role + ", " + taint}},
		"a master that registered again":       {host: "cp-2", node: &corev1.Node{}, want: []string{role + ", " + taint}},
		"a master without its taint":           {host: "cp-2", node: marked(), want: []string{taint}},
		"the inventory wants no taint":         {host: "cp-2", taints: []inventory.Taint{}, node: &corev1.Node{}, want: []string{role}},
		"the inventory wants another taint":    {host: "cp-2", taints: []inventory.Taint{{Key: "db", Effect: "NoSchedule"}}, node: &corev1.Node{}, want: []string{role + ", taint db:NoSchedule"}},
		"an adopted master stays untainted":    {host: "cp-2", cluster: adopted, node: marked()},
		"an adopted master that lost its role": {host: "cp-2", cluster: adopted, node: &corev1.Node{}, want: []string{role + ", " + taint}},
		"without workers, pods need a master":  {host: "cp-2", cluster: func(c *inventory.Cluster) { c.Spec.Hosts = c.ControlPlanes() }, node: marked()},
		"a whole worker":                       {host: "w-1", node: &corev1.Node{}},
		"a deleted worker":                     {host: "w-1", want: []string{"registers the missing Node again"}},
		"an abandoned remove":                  {host: "w-1", node: cordoned("remove"), want: []string{"uncordoned: an abandoned remove left it cordoned"}},
		"an interrupted upgrade":               {host: "w-1", node: cordoned("upgrade")},
	} {
		c := clusters.Prod()
		ih := clusters.Host(c, row.host)
		if ih.Taints = row.taints; row.cluster != nil {
			row.cluster(c)
		}
		var got []string
		for _, change := range decideRepair(c, ih, row.node).explain(ih.Name) {
			got = append(got, change.Text)
		}
		if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", row.want) || NeedsRepair(c, ih, row.node) != (got != nil) {
			t.Errorf("%s: %q, want %q", name, got, row.want)
		}
	}
}

func TestHostsThatMissedRotationsAreOfOneCluster(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	marked := func(ca, former string) HostFacts {
		return HostFacts{Marker: state.Marker{Cluster: c.Metadata.Name, CASHA256: ca, FormerCAs: former}}
	}
	// cp-3 joined after the second rotation, and w-1 missed both.
	facts := map[string]HostFacts{"lb-1": marked("b", "a"), "cp-1": marked("c", "b"), "cp-3": marked("c", ""), "w-1": marked("a", "")}
	if err := requireOneCA(c, facts); err != nil {
		t.Error(err)
	}
	facts["w-1"] = marked("z", "y")
	if requireOneCA(c, facts) == nil {
		t.Error("a host of another cluster passes")
	}
}
