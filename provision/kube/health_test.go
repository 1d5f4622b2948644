package kube

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

func TestReadyzNamesWhatIsNotReady(t *testing.T) {
	api, client := newAPI(t)
	wantError(t, client.Readyz(t.Context()), "")
	api.NotReady("etcd", "poststarthook/rbac/bootstrap-roles")
	err := client.Readyz(t.Context())
	wantError(t, err, client.Server+": not ready: etcd, poststarthook/rbac/bootstrap-roles")
}

func TestReadyzCached(t *testing.T) {
	api, client := newAPI(t)
	api.NotReady("etcd")
	wantError(t, client.ReadyzCached(t.Context()), "not ready: etcd")
	api.NotReady()
	wantError(t, client.ReadyzCached(t.Context()), "")
	api.NotReady("etcd")
	later, before := time.Now().Add(time.Hour), time.Now().Add(-readyFor)
	client.readyAt.Store(&later) // however slow this machine is
	wantError(t, client.ReadyzCached(t.Context()), "")
	client.readyAt.Store(&before)
	wantError(t, client.ReadyzCached(t.Context()), "not ready: etcd")
	wantError(t, client.Readyz(t.Context()), "not ready: etcd")
	wantError(t, client.ReadyzCached(t.Context()), "not ready: etcd")
}

func TestReadyzOfAServerThatIsGone(t *testing.T) {
	_, client := newAPI(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	wantError(t, client.Readyz(ctx), "apiserver "+client.Server)
}

var master = map[string]string{controlPlaneLabel: ""}

func TestControlPlaneRunning(t *testing.T) {
	rows := []struct {
		name  string
		given func(*kubeapi.Server)
		want  string
	}{
		{"no Node yet", func(*kubeapi.Server) {}, `node cp-1: nodes "cp-1" not found`},
		{"a Node that is not marked", func(api *kubeapi.Server) { setNode(api, "cp-1", "", nil) }, "not marked as control plane"},
		{"all four ready", func(api *kubeapi.Server) {
			setNode(api, "cp-1", "", master)
			setControlPlane(api, "cp-1", "ready", "ready", "ready", "ready")
		}, ""},
		{"a NotReady Node does not affect its components", func(api *kubeapi.Server) {
			setNode(api, "cp-1", "no network", master)
			setControlPlane(api, "cp-1", "ready", "ready", "ready", "ready")
		}, ""},
		{"containers that run before their first probe", func(api *kubeapi.Server) {
			setNode(api, "cp-1", "", master)
			setControlPlane(api, "cp-1", "running", "running", "ready", "ready")
		}, ""},
		{"containers that should have been found ready by now", func(api *kubeapi.Server) {
			setNode(api, "cp-1", "", master)
			setControlPlane(api, "cp-1", "unready", "ready", "ready", "ready")
		}, ""},
		{"a pod that has no container yet does not run", func(api *kubeapi.Server) {
			setNode(api, "cp-1", "", master)
			setControlPlane(api, "cp-1", "pending", "ready", "ready", "ready")
		}, "etcd (pending)"},
		{"a missing and a crashing pod", func(api *kubeapi.Server) {
			setNode(api, "cp-1", "", master)
			setControlPlane(api, "cp-1", "", "CrashLoopBackOff", "ready", "terminated")
		}, "etcd (no pod), kube-apiserver (CrashLoopBackOff), kube-scheduler (terminated: OOMKilled)"},
		{"another node's pods do not count", func(api *kubeapi.Server) {
			setNode(api, "cp-1", "", master)
			setControlPlane(api, "cp-2", "ready", "ready", "ready", "ready")
		}, "etcd (no pod)"},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			api, client := newAPI(t)
			row.given(api)
			wantError(t, client.ControlPlaneRunning(t.Context(), "cp-1"), row.want)
		})
	}
}

func TestNodeStates(t *testing.T) {
	api, client := newAPI(t)
	setNode(api, "fine", "", nil)
	setNode(api, "sick", "cni plugin not initialized", nil)
	api.Set("nodes", "", "new", corev1.Node{})
	for _, row := range []struct{ node, err, state string }{
		{"fine", "", "Ready"},
		{"sick", "node sick: not ready: cni plugin not initialized", "not ready: cni plugin not initialized"},
		{"new", "node new: has not reported yet", "has not reported yet"},
		{"gone", `node gone: nodes "gone" not found`, ""},
	} {
		wantError(t, client.NodeReady(t.Context(), row.node), row.err)
		if row.state == "" {
			continue
		}
		n, err := client.CoreV1().Nodes().Get(t.Context(), row.node, metav1.GetOptions{})
		if err != nil || NodeState(n) != row.state {
			t.Errorf("%s: state %q (%v), wanted %q", row.node, NodeState(n), err, row.state)
		}
	}
}

func TestNodesThatLackANetwork(t *testing.T) {
	const lacks = "container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady message:Network plugin returns error: cni plugin not initialized"
	api, client := newAPI(t)
	setNode(api, "fine", "", nil)
	setNode(api, "bare", lacks, nil)
	setNode(api, "sick", "["+lacks+", PLEG is not healthy]", nil)
	setNode(api, "down", "Kubelet stopped posting node status.", nil)
	for node, err := range map[string]string{"fine": "", "bare": "", "sick": "PLEG is not healthy", "down": "Kubelet stopped", "gone": "not found"} {
		wantError(t, client.NodeReadyForNetwork(t.Context(), node), err)
	}
	if names, err := client.NodesWithoutNetwork(t.Context()); err != nil || len(names) != 1 || names[0] != "bare" {
		t.Errorf("%v lack a network, %v", names, err)
	}
}

func TestNodesWithoutFlannel(t *testing.T) {
	api, client := newAPI(t)
	api.Set("nodes", "", "fine", corev1.Node{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{flannelAnnotation: "true"}}})
	setNode(api, "new", "", nil)
	setNode(api, "other", "", nil)
	wantError(t, client.FlannelRuns(t.Context(), "fine"), "")
	wantError(t, client.FlannelRuns(t.Context(), "fine", "new"), "flannel has not set up the pod network of new")
}

func setLease(api *kubeapi.Server, component, holder string, age time.Duration) {
	at := metav1.NewMicroTime(time.Now().Add(-age))
	l := coordinationv1.Lease{Spec: coordinationv1.LeaseSpec{HolderIdentity: &holder, RenewTime: &at}}
	api.Set("leases", "kube-system", component, l)
}

func TestLeaders(t *testing.T) {
	rows := []struct {
		name  string
		given func(*kubeapi.Server)
		want  string // "component node" of each
		err   string
	}{
		{"both lead", func(api *kubeapi.Server) {
			setLease(api, "kube-controller-manager", "cp-2_0f1e", time.Second)
			setLease(api, "kube-scheduler", "cp-1_a2b3", time.Second)
		}, "kube-controller-manager cp-2, kube-scheduler cp-1", ""},
		{"no lease yet", func(api *kubeapi.Server) { setLease(api, "kube-controller-manager", "cp-2_0f1e", 0) },
			"kube-controller-manager cp-2", `kube-scheduler: leases.coordination.k8s.io "kube-scheduler" not found`},
		{"a released lease", func(api *kubeapi.Server) { setLease(api, "kube-controller-manager", "", 0) }, "", "kube-controller-manager: nobody leads"},
		{"an expired lease", func(api *kubeapi.Server) {
			setLease(api, "kube-controller-manager", "cp-3_0f1e", time.Minute)
			setLease(api, "kube-scheduler", "cp-1_a2b3", time.Second)
		}, "kube-controller-manager cp-3, kube-scheduler cp-1", "kube-controller-manager: last leader cp-3 has not renewed for 1m0s"},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			api, client := newAPI(t)
			row.given(api)
			leaders, err := client.Leaders(t.Context())
			if row.err == "" || !strings.Contains(row.err, "not found") {
				wantError(t, err, row.err)
			} else {
				wantError(t, err, "not found")
			}
			var got []string
			for _, l := range leaders {
				got = append(got, l.Component+" "+l.Node)
			}
			if diff := cmp.Diff(row.want, strings.Join(got, ", ")); diff != "" {
				t.Errorf("leaders (-want +got):\n%s", diff)
			}
		})
	}
}

func TestStaticPodsByNode(t *testing.T) {
	api, client := newAPI(t)
	setControlPlane(api, "cp-1", "ready", "running", "", "unready")
	setControlPlane(api, "cp-2", "", "", "ImagePullBackOff", "")
	api.Set("pods", "kube-system", "coredns-1", corev1.Pod{Spec: corev1.PodSpec{NodeName: "cp-1"}})
	got, err := client.StaticPods(t.Context())
	want := map[string]map[string]string{
		"cp-1": {"etcd": "ready", "kube-apiserver": "starting", "kube-scheduler": "not ready"},
		"cp-2": {"kube-controller-manager": "ImagePullBackOff"},
	}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("error %v, pods (-want +got):\n%s", err, diff)
	}
}

// toServer dials a test server whatever address is asked for, and notes it.
type toServer struct {
	server *httptest.Server
	asked  string
}

func (d *toServer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	d.asked = address
	var dialer net.Dialer
	return dialer.DialContext(ctx, network, d.server.Listener.Addr().String())
}

func TestKubeletHealthz(t *testing.T) {
	code, text := http.StatusOK, "ok"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" {
			t.Errorf("asked for %s", r.URL.Path)
		}
		w.WriteHeader(code)
		fmt.Fprint(w, text)
	}))
	d := &toServer{server: server}
	wantError(t, KubeletHealthz(t.Context(), d), "")
	if d.asked != "127.0.0.1:10248" {
		t.Errorf("dialled %s", d.asked)
	}
	code, text = http.StatusInternalServerError, "PLEG is not healthy"
	wantError(t, KubeletHealthz(t.Context(), d), "500 Internal Server Error: PLEG is not healthy")
	server.Close()
	wantError(t, KubeletHealthz(t.Context(), d), "refused")
}

func TestKubeletHasVersion(t *testing.T) {
	api, client := newAPI(t)
	var n corev1.Node
	n.Status.NodeInfo.KubeletVersion = "v1.35.4"
	api.Set("nodes", "", "w-1", n)
	wantError(t, client.KubeletHasVersion(t.Context(), "w-1", "v1.35.4"), "")
	wantError(t, client.KubeletHasVersion(t.Context(), "w-1", "v1.36.3"), "node w-1: its kubelet is v1.35.4, wanted v1.36.3")
	wantError(t, client.KubeletHasVersion(t.Context(), "w-2", "v1.36.3"), "node w-2: ")
}
