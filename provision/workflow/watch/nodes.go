package watch

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apiwatch "k8s.io/apimachinery/pkg/watch"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/paging"
)

// watchLifetime is how long one list of the Nodes is kept current by its changes.
const watchLifetime = 30 * time.Minute

// node is all that is kept of a Node.
type node struct {
	state  string // see kube.NodeState
	silent bool   // its kubelet is not heard
}

func nodeOf(n *corev1.Node) node {
	unknown := func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionUnknown
	}
	return node{kube.NodeState(n), slices.ContainsFunc(n.Status.Conditions, unknown)}
}

// nodes follows the Nodes through one API server. An informer would stay with a server that is gone, and with expired
// credentials, and could not say that its cache is stale.
type nodes struct {
	client *kube.Client
	cancel context.CancelFunc
	ended  chan struct{}

	mu    sync.Mutex
	known map[string]node
}

// read returns the Nodes, or nil if they are not known. It lists them, within asking, only if no watch runs on one of the
// ready servers. A new watch lasts until ctx ends.
func (n *nodes) read(ctx, asking context.Context, ready []*kube.Client) map[string]node {
	if !n.isFollowing() || !slices.Contains(ready, n.client) {
		n.stop()
		if len(ready) == 0 || n.begin(ctx, asking, ready[0]) != nil {
			return nil
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.known)
}

func (n *nodes) isFollowing() bool {
	select {
	case <-n.ended:
		return false
	default:
		return n.client != nil
	}
}

func (n *nodes) stop() {
	if n.client != nil {
		n.cancel()
		<-n.ended
		n.client = nil
	}
}

func (n *nodes) begin(ctx, asking context.Context, client *kube.Client) error {
	list, err := client.CoreV1().Nodes().List(asking, metav1.ListOptions{})
	if err != nil {
		return err
	}
	n.known = map[string]node{}
	for i := range list.Items {
		n.known[list.Items[i].Name] = nodeOf(&list.Items[i])
	}
	following, cancel := context.WithCancel(paging.Extend(ctx, watchLifetime))
	n.client, n.cancel, n.ended = client, cancel, make(chan struct{})
	go n.follow(following, client, list.ResourceVersion)
	return nil
}

// follow ends at any error. The next round then lists the Nodes again.
func (n *nodes) follow(ctx context.Context, client *kube.Client, version string) {
	defer close(n.ended)
	options := metav1.ListOptions{ResourceVersion: version, TimeoutSeconds: new(int64(watchLifetime.Seconds()))}
	changes, err := client.CoreV1().Nodes().Watch(ctx, options)
	if err != nil {
		return
	}
	defer changes.Stop()
	for change := range changes.ResultChan() {
		changed, isNode := change.Object.(*corev1.Node)
		if !isNode {
			return
		}
		n.mu.Lock()
		if change.Type == apiwatch.Deleted {
			delete(n.known, changed.Name)
		} else {
			n.known[changed.Name] = nodeOf(changed)
		}
		n.mu.Unlock()
	}
}
