package kube

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/oneshot"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/templates/timing"
)

const controlPlaneLabel = "node-role.kubernetes.io/control-plane"

// Components are the static pods of a control plane node.
var Components = inventory.StaticPods

// Readyz asks this API server whether it is ready; the error names the parts that are not.
func (c *Client) Readyz(ctx context.Context) error {
	ctx, cancel := timing.WithTimeout(ctx, 5*time.Second, timing.RequestTrips)
	defer cancel()
	body, err := c.Discovery().RESTClient().Get().AbsPath("/readyz").Param("verbose", "").DoRaw(ctx)
	if err == nil {
		now := time.Now()
		c.readyAt.Store(&now)
		return nil
	}
	c.readyAt.Store(nil)
	var bad []string
	for line := range strings.SplitSeq(string(body), "\n") {
		if name, ok := strings.CutPrefix(line, "[-]"); ok {
			bad = append(bad, strings.SplitN(name, " ", 2)[0])
		}
	}
	if len(bad) > 0 {
		return fmt.Errorf("apiserver %s: not ready: %s", c.Server, strings.Join(bad, ", "))
	}
	return fmt.Errorf("apiserver %s: %w", c.Server, err)
}

// readyFor is how long a successful Readyz is cached.
const readyFor = time.Second

// ReadyzCached is Readyz with success cached for a second, for callers that only need a
// working server.
func (c *Client) ReadyzCached(ctx context.Context) error {
	if at := c.readyAt.Load(); at != nil && time.Since(*at) < readyFor {
		return nil
	}
	return c.Readyz(ctx)
}

// IsControlPlane reports whether the Node has the control plane label, which kubeadm init
// and join set last.
func IsControlPlane(n *corev1.Node) bool {
	_, marked := n.Labels[controlPlaneLabel]
	return marked
}

// ControlPlaneRunning checks that a Node has the control plane label and that its four static pods run.
// The error names what is missing. It does not check their health.
func (c *Client) ControlPlaneRunning(ctx context.Context, node string) error {
	n, err := c.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("node %s: %w", node, err)
	}
	if !IsControlPlane(n) {
		return fmt.Errorf("node %s: not marked as control plane", node)
	}
	pods, err := c.staticPods(ctx, node)
	if err != nil {
		return fmt.Errorf("static pods of %s: %w", node, err)
	}
	states := map[string]string{}
	for _, p := range pods {
		states[p.Labels["component"]] = podState(&p)
	}
	var bad []string
	for _, component := range Components {
		if state := states[component]; !podRuns(state) {
			if state == "" {
				state = "no pod"
			}
			bad = append(bad, component+" ("+state+")")
		}
	}
	if len(bad) > 0 {
		return fmt.Errorf("control plane of %s: %s", node, strings.Join(bad, ", "))
	}
	return nil
}

const podReady, podStarting, podUnready = Ready, Starting, Unready

// PodReadyOrStarting says whether a static pod in that state is, or may still become, ready.
func PodReadyOrStarting(state string) bool { return state == podReady || state == podStarting }

func podRuns(state string) bool { return PodReadyOrStarting(state) || state == podUnready }

// podState is "ready", or why the pod is not.
func podState(p *corev1.Pod) string { return JudgePod(p).State }

// NodeReady reports whether a Node is there and Ready.
func (c *Client) NodeReady(ctx context.Context, node string) error {
	n, err := c.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("node %s: %w", node, err)
	}
	if state := NodeState(n); state != nodeReady {
		return fmt.Errorf("node %s: %s", node, state)
	}
	return nil
}

// NodeHasBoot checks that a Node's kubelet has reported since that boot. Until then its conditions are stale.
func (c *Client) NodeHasBoot(ctx context.Context, node, bootID string) error {
	n, err := c.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
	if err == nil && n.Status.NodeInfo.BootID != bootID {
		err = fmt.Errorf("node %s: its kubelet has not reported since the boot", node)
	}
	return err
}

// Leader is the holder of a control plane component's leader lease.
type Leader struct {
	Component string        `json:"component"`
	Node      string        `json:"node"`
	Age       units.Seconds `json:"ageSeconds"` // since the last renewal, by the clock of this machine
	Renewed   time.Time     `json:"-"`          // by the leader's own clock
	Since     time.Time     `json:"-"`          // when it took the lease, likewise; zero if unknown
}

// electing are the components that use leader election.
var electing = []string{"kube-controller-manager", "kube-scheduler"}

// Leaders returns the leading controller-manager and scheduler. An expired lease is an error.
func (c *Client) Leaders(ctx context.Context) ([]Leader, error) {
	leaders, err := c.Elected(ctx)
	if err != nil {
		return leaders, err
	}
	for _, l := range leaders {
		if age := l.Age.Duration(); age > timing.LeaseStale {
			return leaders, fmt.Errorf("%s: last leader %s has not renewed for %s", l.Component, l.Node, age.Round(time.Second))
		}
	}
	return leaders, nil
}

// Elected is Leaders without the expiry check. A lease without a holder is an error.
func (c *Client) Elected(ctx context.Context) ([]Leader, error) {
	var leaders []Leader
	for _, component := range electing {
		lease, err := c.CoordinationV1().Leases(metav1.NamespaceSystem).Get(ctx, component, metav1.GetOptions{})
		if err != nil {
			return leaders, fmt.Errorf("%s: %w", component, err)
		}
		holder := lease.Spec.HolderIdentity
		if holder == nil || *holder == "" || lease.Spec.RenewTime == nil { // client-go releases a lease by emptying it
			return leaders, fmt.Errorf("%s: nobody leads", component)
		}
		l := Leader{Component: component, Age: units.Seconds(time.Since(lease.Spec.RenewTime.Time)), Renewed: lease.Spec.RenewTime.Time}
		l.Node, _, _ = strings.Cut(*holder, "_")
		if taken := lease.Spec.AcquireTime; taken != nil {
			l.Since = taken.Time
		}
		leaders = append(leaders, l)
	}
	return leaders, nil
}

// KubeletHealthAddress is where a kubelet reports its health.
const KubeletHealthAddress = "127.0.0.1:10248"

// KubeletHealthz asks the kubelet of the host behind d. It listens without TLS
// on the host's loopback only.
func KubeletHealthz(ctx context.Context, d Dialer) error {
	ctx, cancel := timing.WithTimeout(ctx, 5*time.Second, timing.RequestTrips)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+KubeletHealthAddress+"/healthz", nil)
	if err != nil {
		return err
	}
	resp, err := oneshot.Transport{Dial: d.DialContext}.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 200)) // the body is optional
		return fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(text)))
	}
	return nil
}

// StaticPods are the states of all control plane pods: by node, by component.
// "ready" is good, anything else says why not; see PodReadyOrStarting.
func (c *Client) StaticPods(ctx context.Context) (map[string]map[string]string, error) {
	pods, err := c.staticPods(ctx, "")
	if err != nil {
		return nil, err
	}
	states := map[string]map[string]string{}
	for _, p := range pods {
		if states[p.Spec.NodeName] == nil {
			states[p.Spec.NodeName] = map[string]string{}
		}
		states[p.Spec.NodeName][p.Labels["component"]] = podState(&p)
	}
	return states, nil
}

// staticPods are the control plane pods of a node, or of all for "".
func (c *Client) staticPods(ctx context.Context, node string) ([]corev1.Pod, error) {
	which := metav1.ListOptions{LabelSelector: "tier=control-plane"}
	if node != "" {
		which.FieldSelector = "spec.nodeName=" + node
	}
	pods, err := c.CoreV1().Pods(metav1.NamespaceSystem).List(ctx, which)
	if err != nil {
		return nil, err
	}
	return pods.Items, nil
}

const nodeReady = "Ready"

// NodeState is "Ready", or why the Node is not.
func NodeState(n *corev1.Node) string {
	for _, cond := range n.Status.Conditions {
		if cond.Type == corev1.NodeReady {
			if cond.Status == corev1.ConditionTrue {
				return nodeReady
			}
			return "not ready: " + cond.Message
		}
	}
	return "has not reported yet"
}

// KubeletHasVersion checks that a Node reports this kubelet version.
func (c *Client) KubeletHasVersion(ctx context.Context, node, version string) error {
	n, err := c.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("node %s: %w", node, err)
	}
	if is := n.Status.NodeInfo.KubeletVersion; is != version {
		return fmt.Errorf("node %s: its kubelet is %s, wanted %s", node, is, version)
	}
	return nil
}
