package decay

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/machine/declared"
)

var noon = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)

func ago(seconds int) metav1.Time {
	return metav1.NewTime(noon.Add(-time.Duration(seconds) * time.Second))
}

func podWith(t corev1.PodConditionType, is corev1.ConditionStatus, since int) corev1.Pod {
	return corev1.Pod{Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: t, Status: is, LastTransitionTime: ago(since)}}}}
}

// scene is a node on which one pod has failed twice in the last minute.
type scene struct {
	node   corev1.Node
	live   declared.Live
	pods   []corev1.Pod
	events []corev1.Event
}

func TestWhichFailedSandboxesAreTheNodesFault(t *testing.T) {
	const words = `Failed to create pod sandbox: rpc error: code = Unknown desc = failed to start sandbox ` +
		`"e610b500e2c718cc8e797bdc83ea02930862f1a1407bdfd6b255d92a68861059": runc did not terminate successfully: exit status 1`
	started := func(since int, hostNetwork bool) func(*scene) {
		p := podWith(corev1.PodReadyToStartContainers, corev1.ConditionTrue, since)
		p.Spec.HostNetwork = hostNetwork
		return func(s *scene) { s.pods = append(s.pods, p) }
	}
	proven := func(since int) func(*scene) {
		return func(s *scene) { s.node.Annotations = map[string]string{provenAt: ago(since).Format(time.RFC3339)} }
	}
	limited := func(memory string) func(*scene) {
		limits := corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(memory)}
		return func(s *scene) {
			s.pods[0].Spec.Containers = []corev1.Container{{Resources: corev1.ResourceRequirements{Limits: limits}}}
		}
	}
	for _, row := range []struct {
		name   string
		edit   func(*scene)
		blamed bool
	}{
		{"an ordinary pod fails twice", func(*scene) {}, true},
		{"it has failed once", func(s *scene) { s.events = s.events[:1] }, false},
		{"one event stands for both", func(s *scene) { s.events, s.events[0].Count = s.events[:1], 2 }, true},
		{"the failures are old", func(s *scene) { s.live.Now = noon.Add(time.Hour) }, false},
		{"it has its sandbox by now", func(s *scene) { s.pods[0].Status.Conditions[0].Status = corev1.ConditionTrue }, false},
		{"it is being deleted", func(s *scene) { s.pods[0].DeletionTimestamp = new(ago(1)) }, false},
		{"the events are those of its predecessor", func(s *scene) { s.pods[0].UID = "next" }, false},
		{"another pod has started since", started(50, false), false},
		{"another pod had started before", started(70, false), true},
		{"a pod without a network of its own has started", started(50, true), true},
		{"our pod has started since", proven(10), false},
		{"our pod had started before", proven(600), true},
		{"the host has just booted", func(s *scene) { s.live.Booted = ago(65).Time }, false},
		{"the Node has just joined", func(s *scene) { s.node.CreationTimestamp = ago(65) }, false},
		{"runc was killed", func(s *scene) { s.events[1].Message = "container init was OOM-killed (memory limit too low?)" }, false},
		{"its limit is a typo", limited("100m"), false},
		{"its limit is usual", limited("100Mi"), true},
		{"it has sysctls", func(s *scene) {
			s.pods[0].Spec.SecurityContext = &corev1.PodSecurityContext{Sysctls: []corev1.Sysctl{{}}}
		}, false},
		{"it wants another runtime", func(s *scene) { s.pods[0].Spec.RuntimeClassName = new("kata") }, false},
		{"it wants further networks", func(s *scene) { s.pods[0].Annotations = map[string]string{"k8s.v1.cni.cncf.io/networks": "x"} }, false},
	} {
		t.Run(row.name, func(t *testing.T) {
			s := scene{
				live: declared.Live{Now: noon}, pods: []corev1.Pod{podWith(corev1.PodReadyToStartContainers, corev1.ConditionFalse, 60)},
				events: []corev1.Event{{Message: words, LastTimestamp: ago(40)}, {Message: words, LastTimestamp: ago(25)}},
			}
			row.edit(&s)
			f := judgeFailures(&s.node, s.live, s.pods, s.events)
			if f != nil != row.blamed || f != nil && f.Words != "failed to start sandbox: runc did not terminate successfully: exit status 1" {
				t.Errorf("got %+v, want a failure: %t", f, row.blamed)
			}
		})
	}
}

func TestWhenADaemonHasHadItsTime(t *testing.T) {
	for _, row := range []struct {
		name                  string
		ready, booted, joined int // seconds ago
		want                  bool
	}{
		{"on an old node", 5, 999, 999, true},
		{"it has just restarted there", 4, 999, 999, false},
		{"after a boot", 20, 60, 999, true},
		{"too soon after a boot", 19, 60, 999, false},
		{"too soon after a join", 19, 999, 60, false},
		{"the API has not heard of the boot", 500, 30, 999, false},
	} {
		p, n := podWith(corev1.PodReady, corev1.ConditionTrue, row.ready), corev1.Node{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: ago(row.joined)}}
		if got := settled(&p, &n, declared.Live{Now: noon, Booted: ago(row.booted).Time}); got != row.want {
			t.Errorf("%s: got %t", row.name, got)
		}
	}
}

func TestCiliumsSettingsWaiveItems(t *testing.T) {
	const file = "/etc/cni/net.d/05-cilium.conflist"
	for _, row := range []struct {
		key, value string
		want       []string
	}{
		{"debug", "true", nil},
		{"routing-mode", "native", []string{declared.PeerRoutes, "cilium_vxlan"}},
		{"tunnel-protocol", "geneve", []string{"cilium_vxlan"}},
		{"ipam", "cluster-pool", []string{declared.PeerRoutes}},
		{"install-iptables-rules", "false", []string{declared.CiliumRules}},
		{"write-cni-conf-when-ready", "", []string{file}},
	} {
		settings := map[string]string{"routing-mode": "tunnel", "tunnel-protocol": "vxlan", "ipam": "kubernetes", "write-cni-conf-when-ready": "/host" + file}
		settings[row.key] = row.value
		if got := waivedByCilium(settings); !got.Equal(sets.New(row.want...)) {
			t.Errorf("%s=%s waives %v, want %q", row.key, row.value, got, row.want)
		}
	}
}

func TestPortmapGetsWhatItGotWhenThePodStarted(t *testing.T) {
	stored, err := json.Marshal(map[string]any{
		"config": []byte(`{"name":"cbr0","cniVersion":"0.3.1","plugins":[{"type":"flannel"},{"type":"portmap","snat":true}]}`), "netns": "/var/run/netns/cni-1",
		"capabilityArgs": json.RawMessage(`{"dns":{},"portMappings":[{"HostPort":80}]}`), "result": json.RawMessage(`{"ips":[{"address":"10.244.3.2/24"}]}`),
	})
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"cniVersion":"0.3.1","name":"cbr0","prevResult":{"ips":[{"address":"10.244.3.2/24"}]},` +
		`"runtimeConfig":{"portMappings":[{"HostPort":80}]},"snat":true,"type":"portmap"}`
	if netns, input, err := portmapInput(stored); err != nil || netns != "/var/run/netns/cni-1" || string(input) != want {
		t.Errorf("got %s, %s, %v", netns, input, err)
	}
}

func TestFailedLookupsBlameDaemons(t *testing.T) {
	got := blame(&clusterdns.Report{Nodes: []clusterdns.Node{
		{Name: "a", Peers: []clusterdns.Peer{{Name: "b", Err: "timeout"}, {Name: "c"}}},
		{Name: "c", Err: "timeout"},
		{Name: "d", Err: "timeout", PodErr: "pending"},
		{Name: "x", Peers: []clusterdns.Peer{{Name: "y", Err: "timeout"}, {Name: "z", Err: "timeout"}}},
	}})
	if want := (map[declared.Owner][]string{declared.Agent: {"a", "b", "x"}, declared.Proxy: {"c"}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
