package clusterdns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// refusing fails every connection with its text and the address.
type refusing string

func (r refusing) DialContext(_ context.Context, _, address string) (net.Conn, error) {
	return nil, errors.New(address + " " + string(r))
}

func cluster(nodes int, dialer refusing) (*Servers, []Host) {
	s := &Servers{ServiceIP: "10.96.0.10", sameNode: true, pods: map[string]pod{}}
	var hosts []Host
	for i := range nodes {
		hosts = append(hosts, Host{fmt.Sprint("n", i), dialer})
		s.pods[hosts[i].Name] = pod{name: fmt.Sprint("dns-", i), ip: fmt.Sprintf("10.244.%d.2", i)}
	}
	return s, hosts
}

func TestManyNodesAskInARing(t *testing.T) {
	for nodes, peers := range map[int]int{10: 8, 50: 8, 100: 4, 200: 2, 500: 2} {
		wantRing(t, nodes, peers)
	}
}

func wantRing(t *testing.T, nodes, peers int) {
	s, hosts := cluster(nodes, "refused")
	r := s.Survey(t.Context(), hosts, "a.")
	asked := map[string]int{}
	for _, n := range r.Nodes {
		for _, peer := range n.Unreached() {
			asked[peer]++
		}
	}
	for _, h := range hosts {
		if asked[h.Name] != peers {
			t.Fatalf("%d nodes asked %s", asked[h.Name], h.Name)
		}
	}
	if !strings.Contains(r.Limit, "ring") {
		t.Errorf("limit: %q", r.Limit)
	}
}

func TestSurveyBlamesOnlyWhatItCanKnow(t *testing.T) {
	const unresolved = ": names do not resolve at 10.96.0.10: no connection: "
	const refused = unresolved + "10.96.0.10:53 refused"
	for _, row := range []struct {
		name   string
		dialer refusing
		change func(*Servers)
		want   []string
	}{
		{"a pod that is down is no cut", "refused", func(s *Servers) { s.pods["n1"] = pod{name: "p", trouble: "CrashLoopBackOff"} },
			[]string{"n0" + refused, "n1: DNS pod p: CrashLoopBackOff", "n1" + refused, "n1: does not reach the pods on n0"}},
		{"a policy may deny other hosts", "refused", func(s *Servers) { s.policy = "deny"; delete(s.pods, "n1") }, []string{"n0" + refused}},
		{"a host without a route asks its own pod", "Network is unreachable", func(s *Servers) { delete(s.pods, "n1") },
			[]string{"n0" + unresolved + "10.244.0.2:53 Network is unreachable", "n1: does not reach the pods on n0"}},
	} {
		s, hosts := cluster(2, row.dialer)
		row.change(s)
		if got := s.Survey(t.Context(), hosts, "a.").Problems(); !slices.Equal(got, row.want) {
			t.Errorf("%s:\n got %q\nwant %q", row.name, got, row.want)
		}
	}
}

func TestDaemonSetKeepsTheImageAndDropsThePlacement(t *testing.T) {
	var d appsv1.Deployment
	d.Spec.Template.Labels = map[string]string{"k8s-app": "kube-dns"}
	d.Spec.Template.Spec = corev1.PodSpec{
		NodeSelector: map[string]string{"zone": "a"}, Affinity: &corev1.Affinity{},
		Containers: []corev1.Container{{Image: "example.org/coredns:own"}},
	}
	got := daemonSet(&d).Spec.Template
	if got.Labels["k8s-app"] != "kube-dns" || got.Spec.Containers[0].Image != "example.org/coredns:own" || got.Spec.Affinity != nil || got.Spec.NodeSelector["zone"] != "" {
		t.Errorf("%+v", got)
	}
}

func TestTagsThatKubeadmCannotUpgrade(t *testing.T) {
	for _, row := range []struct {
		image, target string
		refused       bool
	}{
		{"example.org:5000/coredns:v1.13.1", "v1.14.2", false},
		{"coredns:v1.13.1@sha256:00", "v1.14.2", false},
		{"coredns:v1.13.1-own", "v1.14.2", true},
		{"coredns:v1.13.1-own", "", true},
		{"coredns:v1.99.0", "v1.14.2", true},
		{"coredns:v1.14.2", "v1.13.1", true},
		{"coredns:v1.98.0", "v1.99.0", false},
	} {
		if o := (Installed{Image: row.image}).Obstacle(row.target); (o != nil) != row.refused {
			t.Errorf("%s to %q: %+v", row.image, row.target, o)
		}
	}
}
