package decay

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
)

// Failure is a kubelet's repeated failure to make the sandbox of a pod that asks for nothing special.
type Failure struct {
	Pod   string // "namespace/name"
	Words string // the kubelet's last error, printable
	// ForeignNetwork means that the plugin of the user's own pod network has failed.
	ForeignNetwork bool

	message string // all of it
}

// inNetwork reports whether the pod network's plugin has failed, and not the runtime.
func (f Failure) inNetwork() bool { return strings.Contains(f.message, "failed to setup network") }

func (f Failure) isFull() bool {
	return strings.Contains(f.message, "no IP addresses available in range")
}

const (
	// provenAt is the Node annotation that says when a pod of ours last started there. That pod is gone afterwards.
	provenAt = "ha-install.io/pod-started"
	// The kubelet tries again within 15 s. It reports every failure at first, and later one in five minutes.
	retries, recent = 2, 6 * time.Minute
	// startsWithin is how long a pod may lack its sandbox before we read the events.
	startsWithin = 5 * time.Second
	// unsettled is how long after a boot or a join sandboxes fail, because the pod network is not there yet.
	unsettled = 45 * time.Second
)

func findFailures(ctx context.Context, c *inventory.Cluster, client *kube.Client, r Reading) (map[string]*Failure, error) {
	suspects := r.withWaitingPods(c)
	if len(suspects) == 0 {
		return nil, nil
	}
	events, err := sandboxEvents(ctx, client, metav1.NamespaceAll)
	if err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(slices.Collect(maps.Keys(suspects)), func(name string) bool {
		return !slices.ContainsFunc(events, func(e corev1.Event) bool { return e.Source.Host == name && !isPodsFault(e) })
	})
	const atOnce = 32
	each, err := parallel.Try(atOnce, names, func(name string) (*Failure, error) {
		pods, err := podsOn(ctx, client, name)
		return judgeFailures(suspects[name], r.Hosts[name], pods, events), err
	})
	all := map[string]*Failure{}
	for i, name := range names {
		if f := each[i]; f != nil {
			f.ForeignNetwork = f.inNetwork() && !c.Spec.Network.CNI.Managed()
			all[name] = f
		}
	}
	return all, err
}

// withWaitingPods returns the ready Nodes on which a pod may lack its sandbox. After a boot such pods are not
// pending, but then not even our DNS pod has one.
func (r Reading) withWaitingPods(c *inventory.Cluster) map[string]*corev1.Node {
	waits := map[string]bool{}
	for i := range r.Pending {
		p := &r.Pending[i]
		if since, is := waitingSince(p); is && r.Hosts[p.Spec.NodeName].Now.Sub(since) >= startsWithin {
			waits[p.Spec.NodeName] = true
		}
	}
	nodes := map[string]*corev1.Node{}
	for i := range r.Nodes {
		n := &r.Nodes[i]
		live, asked := r.Hosts[n.Name]
		if asked && kube.NodeState(n) == "Ready" && (waits[n.Name] || live.Running == 0 && c.Spec.Network.CNI.Managed()) {
			nodes[n.Name] = n
		}
	}
	return nodes
}

func sandboxEvents(ctx context.Context, client *kube.Client, namespace string) ([]corev1.Event, error) {
	list, err := client.CoreV1().Events(namespace).List(ctx, metav1.ListOptions{FieldSelector: "reason=FailedCreatePodSandBox"})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(list.Items, func(a, b corev1.Event) int { return a.LastTimestamp.Compare(b.LastTimestamp.Time) })
	return list.Items, nil
}

func podsOn(ctx context.Context, client *kube.Client, node string) ([]corev1.Pod, error) {
	list, err := client.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + node})
	if err != nil {
		return nil, err
	}
	return list.Items, nil
}

// waitingSince returns when a pod that should run was last left without a sandbox.
func waitingSince(p *corev1.Pod) (_ time.Time, waits bool) {
	c := condition(p, corev1.PodReadyToStartContainers)
	return c.LastTransitionTime.Time, c.Status == corev1.ConditionFalse && p.DeletionTimestamp == nil && !hasEnded(p)
}

func hasEnded(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
}

// judgeFailures blames the node for a pod that still waits, unless another one has got a sandbox since it began to.
// All times are by the node's own clock.
func judgeFailures(n *corev1.Node, l declared.Live, pods []corev1.Pod, events []corev1.Event) *Failure {
	succeeded, _ := time.Parse(time.RFC3339, n.Annotations[provenAt]) // the zero time without one
	for i := range pods {
		if c := condition(&pods[i], corev1.PodReadyToStartContainers); c.Status == corev1.ConditionTrue && !pods[i].Spec.HostNetwork {
			succeeded = later(succeeded, c.LastTransitionTime.Time)
		}
	}
	from := later(later(l.Booted, n.CreationTimestamp.Time).Add(unsettled), l.Now.Add(-recent))
	for i := range pods {
		p := &pods[i]
		since, waits := waitingSince(p)
		if !waits || succeeded.After(since) || asksForMore(p) {
			continue
		}
		if f := failureOf(p, events, later(from, since)); f != nil {
			return f
		}
	}
	return nil
}

// failureOf returns nil unless a pod has failed repeatedly since a time. The events are in order.
func failureOf(p *corev1.Pod, events []corev1.Event, since time.Time) *Failure {
	var count int32
	var last corev1.Event
	for _, e := range events {
		if e.InvolvedObject.UID == p.UID && !e.LastTimestamp.Time.Before(since) {
			count, last = count+cmp.Or(e.Count, 1), e
		}
	}
	if count < retries || isPodsFault(last) {
		return nil
	}
	return &Failure{Pod: p.Namespace + "/" + p.Name, Words: diagnose.Printable(wrappers.ReplaceAllString(last.Message, "")), message: last.Message}
}

// wrappers are what the kubelet, gRPC and containerd put around an error.
var wrappers = regexp.MustCompile(`\(combined from similar events\): |Failed to create pod sandbox: |rpc error: code = \w+ desc = | "[0-9a-f]{64}"`)

var podsFault = regexp.MustCompile(`(?i)memory limit too low|OOM-killed|sysctl|no runtime for|RuntimeClass|cpu\.(max|cfs_)|FQDN|network-attachment|bandwidth`)

func isPodsFault(e corev1.Event) bool { return podsFault.MatchString(e.Message) }

// asksForMore reports whether a pod's own settings could fail its sandbox. Their errors take too many forms to list.
func asksForMore(p *corev1.Pod) bool {
	s := p.Spec
	security := cmp.Or(s.SecurityContext, &corev1.PodSecurityContext{})
	localProfile := security.SeccompProfile != nil && security.SeccompProfile.Type == corev1.SeccompProfileTypeLocalhost
	secured := len(security.Sysctls) > 0 || security.SELinuxOptions != nil || localProfile || s.HostUsers != nil && !*s.HostUsers
	named := s.DNSConfig != nil || s.SetHostnameAsFQDN != nil || s.HostnameOverride != nil
	forPlugins := slices.ContainsFunc(slices.Collect(maps.Keys(p.Annotations)), networkAnnotation.MatchString)
	return secured || named || forPlugins || s.RuntimeClassName != nil || hasTinyLimit(s)
}

var networkAnnotation = regexp.MustCompile(`cni|ipam|bandwidth|network`)

// hasTinyLimit finds a limit such as 100m, meant as 100Mi, under which runc itself is killed.
func hasTinyLimit(s corev1.PodSpec) bool {
	const runcNeeds = 16 << 20
	tiny := func(r corev1.ResourceRequirements) bool {
		limit := r.Limits.Memory()
		return !limit.IsZero() && limit.Value() < runcNeeds
	}
	return s.Resources != nil && tiny(*s.Resources) || slices.ContainsFunc(s.Containers, func(c corev1.Container) bool { return tiny(c.Resources) })
}
