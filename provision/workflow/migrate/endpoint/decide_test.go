package endpoint

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/state"
)

func settings(mode inventory.BalancerMode, host string, port int, vip string) inventory.EndpointSettings {
	return inventory.EndpointSettings{Endpoint: inventory.Endpoint{Host: host, Port: port}, LoadBalancer: inventory.LoadBalancer{Mode: mode, VIP: vip}}
}

var (
	vipA      = settings(inventory.BalancerDedicated, "192.0.2.10", 6443, "192.0.2.10")
	vipB      = settings(inventory.BalancerDedicated, "192.0.2.20", 6443, "192.0.2.20")
	namedA    = settings(inventory.BalancerDedicated, "k8s.example.com", 6443, "192.0.2.10")
	namedB    = settings(inventory.BalancerDedicated, "k8s.example.com", 6443, "192.0.2.20")
	externalA = settings(inventory.BalancerExternal, "192.0.2.10", 6443, "")
	external  = settings(inventory.BalancerExternal, "lb.example.com", 6443, "")
	eachNode  = settings(inventory.BalancerLocal, "127.0.0.1", 7443, "")
)

func withFrontend(e inventory.EndpointSettings, port int) inventory.EndpointSettings {
	e.LoadBalancer.Frontends = []inventory.Frontend{{Name: "web", Port: port}}
	return e
}

func TestRefuseChange(t *testing.T) {
	for _, row := range []struct {
		story string
		from  running
		to    inventory.EndpointSettings
		want  string
	}{
		{"a VIP may become a name", running{vipA, nil}, namedA, ""},
		{"frontends may follow to another VIP", running{vipA, []string{"web"}}, withFrontend(vipB, 80), ""},
		{"frontends would end with the VIP", running{vipA, []string{"web"}}, eachNode, "frontends web"},
		{"an external balancer cannot take the VIP", running{vipA, nil}, externalA, "the same address"},
		{"nor can keepalived take its address", running{externalA, nil}, namedA, "the same address"},
		{"a frontend cannot have the old port", running{settings(inventory.BalancerDedicated, "192.0.2.10", 443, "192.0.2.10"), nil}, withFrontend(vipA, 443), "the port 443"},
	} {
		c := &inventory.Cluster{Spec: inventory.Spec{Endpoint: row.to.Endpoint, LoadBalancer: row.to.LoadBalancer}}
		if err := refuseChange(row.from, c); (err == nil) != (row.want == "") || !strings.Contains(fmt.Sprint(err), row.want) {
			t.Errorf("%s: got %v, want %q", row.story, err, row.want)
		}
	}
}

func TestResume(t *testing.T) {
	for _, row := range []struct {
		stage  state.EndpointStage
		wanted inventory.EndpointSettings
		finish bool
		want   string
	}{
		{state.EndpointMoving, vipB, false, "to 192.0.2.20:6443, moving"},
		{state.EndpointMoving, vipB, true, "the first run has not finished"},
		{state.EndpointMoved, vipB, true, "to 192.0.2.20:6443, moved"},
		{state.EndpointMoved, vipA, false, "to 192.0.2.10:6443, moving"},
		{state.EndpointMoved, vipA, true, "to 192.0.2.20:6443, moved"},
		{state.EndpointFinishing, vipA, false, "to 192.0.2.20:6443, finishing"},
		{state.EndpointFinishing, vipB, false, "--finish was interrupted"},
	} {
		recorded := state.EndpointChange{From: vipA, To: vipB, Stage: row.stage}
		e, err := resume(recorded, row.wanted, row.finish)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("to %s, %s", e.To, e.Stage)
		}
		if !strings.Contains(got, row.want) || err == nil && !e.To.Same(vipB) && state.EndpointRecord.Later(&recorded, e) != e {
			t.Errorf("%s, with %s and finish %t: got %s, want %s, and a reversal to outrank the record", row.stage, row.wanted, row.finish, got, row.want)
		}
	}
}

func withSecond(e inventory.EndpointSettings, vip string) inventory.EndpointSettings {
	e.LoadBalancer.IPv6VIP = vip
	return e
}

func TestOldListeners(t *testing.T) {
	for _, row := range []struct {
		from, to inventory.EndpointSettings
		want     string
	}{
		{vipA, vipB, "[192.0.2.10:6443]"},
		{vipA, withFrontend(vipB, 80), "[192.0.2.10:6443 192.0.2.10:80]"},
		{eachNode, vipA, "[127.0.0.1:7443]"},
		{vipA, external, "[192.0.2.10:6443]"},
		{vipA, namedA, "[]"},
		{namedA, namedB, "[]"},
		{externalA, external, "[]"},
		{external, vipB, "[]"},
		{withSecond(vipA, "2001:db8::a"), withSecond(vipA, "2001:db8::b"), "[[2001:db8::a]:6443]"},
		{withSecond(vipA, "2001:db8::a"), withSecond(vipB, "2001:db8::a"), "[192.0.2.10:6443]"},
		{withSecond(vipA, "2001:db8::a"), eachNode, "[192.0.2.10:6443 [2001:db8::a]:6443]"},
	} {
		if got := fmt.Sprint(oldListeners(&state.EndpointChange{From: row.from, To: row.to})); got != row.want {
			t.Errorf("from %s to %s: got %s, want %s", row.from, row.to, got, row.want)
		}
	}
}

func TestClientsIn(t *testing.T) {
	got := clientsIn(map[string]string{
		"lb-1": `0 0 192.0.2.10:6443 192.0.2.31:40001 users:(("haproxy",pid=7,fd=9))
0 0 192.0.2.10:6443 192.0.2.32:40002 users:(("haproxy",pid=7,fd=10))
0 0 [::ffff:192.0.2.10]:6443 [::ffff:203.0.113.7]:40003
0 0 192.0.2.10:22 203.0.113.8:40004 users:(("sshd",pid=8,fd=3))
`,
		"w-1": `0 0 192.0.2.31:40001 192.0.2.10:6443 users:(("kubelet",pid=9,fd=12))`,
	}, []netip.AddrPort{netip.MustParseAddrPort("192.0.2.10:6443")}, []inventory.Host{{Name: "w-1", InternalAddress: "192.0.2.31"}, {Name: "w-2", InternalAddress: "192.0.2.32"}})
	if want := []string{"203.0.113.7", "a pod on w-2", "kubelet on w-1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMentions(t *testing.T) {
	for text, want := range map[string]bool{"https://192.0.2.1:443/api": true, "192.0.2.1:443": true, "192.0.2.1:4433": false, "1192.0.2.1:443": false, "192.0.2.1": false} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{InitContainers: []corev1.Container{{Env: []corev1.EnvVar{{Name: "API", Value: text}}}}}}
		if mentions(pod, "192.0.2.1:443") != want {
			t.Errorf("%s: want %t", text, want)
		}
	}
}
