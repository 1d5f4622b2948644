package fleet

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/test/lab"
)

const (
	// heartbeat is a real kubelet's. A new cluster takes a Node for dead after 25 s of silence.
	heartbeat = 10 * time.Second
	poll      = 250 * time.Millisecond
)

// Kubelets plays the kubelets of light hosts. Each registers its Node once its host has joined,
// and reports its pods as running at the host's address.
type Kubelets struct {
	client  kubernetes.Interface
	version string
	hosts   []lab.LightHost
	running sync.WaitGroup
}

// Start runs the kubelets until ctx ends.
func Start(ctx context.Context, admin *rest.Config, version string, hosts []lab.LightHost) (*Kubelets, error) {
	config := rest.CopyConfig(admin)
	config.QPS, config.ContentType = -1, "application/vnd.kubernetes.protobuf"
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	k := &Kubelets{client: client, version: version, hosts: hosts}
	for _, h := range hosts {
		if err := servePods(ctx, h); err != nil {
			return nil, err
		}
		k.running.Go(func() { k.runNode(ctx, h) })
	}
	follow(ctx, k, "pods", &corev1.Pod{}, k.syncPod)
	follow(ctx, k, "nodes", &corev1.Node{}, k.syncNode)
	return k, nil
}

// follow calls sync for each object of a resource that is new or has changed.
func follow[T runtime.Object](ctx context.Context, k *Kubelets, plural string, kind T, sync func(context.Context, T)) {
	seen := func(object any) { k.running.Go(func() { sync(ctx, object.(T)) }) }
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: cache.NewListWatchFromClient(k.client.CoreV1().RESTClient(), plural, metav1.NamespaceAll, fields.Everything()),
		ObjectType:    kind,
		ResyncPeriod:  10 * time.Second, // repeats what has failed
		Handler:       cache.ResourceEventHandlerFuncs{AddFunc: seen, UpdateFunc: func(_, object any) { seen(object) }},
	})
	k.running.Go(func() { informer.RunWithContext(ctx) })
}

// Wait returns when the kubelets have ended.
func (k *Kubelets) Wait() { k.running.Wait() }

func (k *Kubelets) runNode(ctx context.Context, h lab.LightHost) {
	for !k.register(ctx, h) || !k.announceTunnel(ctx, h) {
		if !phase.Pause(ctx, poll) {
			return
		}
	}
	leases := k.client.CoordinationV1().Leases(corev1.NamespaceNodeLease)
	for phase.Pause(ctx, heartbeat) {
		lease, err := leases.Get(ctx, h.Name, metav1.GetOptions{})
		if err != nil {
			lease = &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: h.Name}}
		}
		lease.Spec.RenewTime = new(metav1.NowMicro())
		_, _ = leases.Update(ctx, lease, metav1.UpdateOptions{}) // creates a missing one; the next beat repeats it
	}
}

// register reports whether the host has joined and its Node exists.
func (k *Kubelets) register(ctx context.Context, h lab.LightHost) bool {
	if _, err := os.Stat(filepath.Join(h.Root, kubehost.KubeletConf)); err != nil {
		return false
	}
	room := corev1.ResourceList{"cpu": resource.MustParse("4"), "memory": resource.MustParse("8Gi"), "pods": resource.MustParse("110")}
	_, err := k.client.CoreV1().Nodes().Create(ctx, &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{
			Name:   h.Name,
			Labels: map[string]string{corev1.LabelHostname: h.Name, corev1.LabelOSStable: "linux"},
			Annotations: map[string]string{
				"flannel.alpha.coreos.com/kube-subnet-manager": "true",
				"flannel.alpha.coreos.com/public-ip":           h.Address,
			},
		},
		Status: corev1.NodeStatus{
			Capacity: room, Allocatable: room, NodeInfo: corev1.NodeSystemInfo{KubeletVersion: k.version},
			Addresses:  []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: h.Address}},
			Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastHeartbeatTime: metav1.Now()}},
		},
	}, metav1.CreateOptions{})
	return err == nil || apierrors.IsAlreadyExists(err)
}

// announceTunnel does what flannel does once its Node has a subnet. Only then do the real nodes route to that.
func (k *Kubelets) announceTunnel(ctx context.Context, h lab.LightHost) bool {
	node, err := k.client.CoreV1().Nodes().Get(ctx, h.Name, metav1.GetOptions{})
	if err != nil || node.Spec.PodCIDR == "" {
		return false
	}
	tunnel := append(net.HardwareAddr{2, 0}, net.ParseIP(h.Address).To4()...)
	node.Annotations["flannel.alpha.coreos.com/backend-type"] = "vxlan"
	node.Annotations["flannel.alpha.coreos.com/backend-data"] = fmt.Sprintf(`{"VNI":1,"VtepMAC":%q}`, tunnel)
	_, err = k.client.CoreV1().Nodes().Update(ctx, node, metav1.UpdateOptions{})
	return err == nil
}

// syncNode reports a Node as ready again, after a busy machine has delayed its heartbeat.
func (k *Kubelets) syncNode(ctx context.Context, node *corev1.Node) {
	isOurs := slices.ContainsFunc(k.hosts, func(h lab.LightHost) bool { return h.Name == node.Name })
	isLost := slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool { return c.Status == corev1.ConditionUnknown })
	if isOurs && isLost {
		node = node.DeepCopy()
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastHeartbeatTime: metav1.Now()}}
		_, _ = k.client.CoreV1().Nodes().UpdateStatus(ctx, node, metav1.UpdateOptions{})
	}
}

func (k *Kubelets) syncPod(ctx context.Context, pod *corev1.Pod) {
	i := slices.IndexFunc(k.hosts, func(h lab.LightHost) bool { return h.Name == pod.Spec.NodeName })
	pods := k.client.CoreV1().Pods(pod.Namespace)
	isReadiness := func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady }
	isReady := slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return isReadiness(c) && c.Status == corev1.ConditionTrue })
	switch {
	case i < 0:
	case pod.DeletionTimestamp != nil:
		_ = pods.Delete(ctx, pod.Name, *metav1.NewDeleteOptions(0))
	case pod.Status.Phase == corev1.PodPending, pod.Status.Phase == corev1.PodRunning && !isReady:
		pod = pod.DeepCopy()
		pod.Status.Conditions = slices.DeleteFunc(pod.Status.Conditions, isReadiness)
		pod.Status.Phase, pod.Status.PodIP = corev1.PodRunning, k.hosts[i].Address
		pod.Status.Conditions = append(pod.Status.Conditions, corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionTrue})
		if pod.Spec.RestartPolicy != corev1.RestartPolicyAlways {
			pod.Status.Phase = corev1.PodSucceeded
		}
		_, _ = pods.UpdateStatus(ctx, pod, metav1.UpdateOptions{})
	}
}
