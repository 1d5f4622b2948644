package kube

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ha-install/ha-install/provision/base/parallel"
)

const (
	probeNamespace = "ha-install-verify"
	probeName      = "probe"
	ipv6Prefix     = "ipv6-" // of the second Service's name
	probePort      = 8080
	probeBudget    = 4 * time.Minute
)

// DataPath configures ProbeDataPath.
type DataPath struct {
	Image  string   // the bundle's (bundle.PurposeProbe)
	Domain string   // the cluster's DNS domain
	Except []string // Nodes to leave out
	// Wait repeats check until it passes or ctx ends, and shows its errors meanwhile.
	Wait func(ctx context.Context, what string, check func(context.Context) error) error
	Tell func(string)
	// DualStack repeats each request over IPv6.
	DualStack bool
	// Cleanup is how long a probe that has passed waits for its pods and its namespace to be gone.
	Cleanup time.Duration
}

// ProbeDataPath starts a pod on every node. From each node it requests every other pod by
// IP, and the Service by cluster IP and DNS name. It deletes everything afterwards, and
// reports leftovers through Tell.
func (c *Client) ProbeDataPath(ctx context.Context, d DataPath) (err error) {
	ctx, cancel := context.WithTimeout(ctx, probeBudget)
	defer cancel()
	namespace, err := c.CreateTempNamespace(ctx, probeNamespace)
	defer func() {
		if err != nil {
			_ = c.DeleteTempNamespace(ctx, namespace, 0, d.Tell) // the next probe deletes it
		} else {
			err = c.DeleteTempNamespace(ctx, namespace, d.Cleanup, d.Tell)
		}
	}()
	if err != nil {
		return err
	}
	service, err := c.startProbe(ctx, namespace, d.Image)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%s.%s.svc.%s", probeName, namespace, d.Domain)
	urls := []string{serviceURL(service), "http://" + name}
	if d.DualStack { // this Service has no A record, so its name proves an AAAA record
		if service, err = c.createProbeService(ctx, namespace, ipv6Prefix+probeName, corev1.IPv6Protocol); err != nil {
			return err
		}
		urls = append(urls, serviceURL(service), "http://"+ipv6Prefix+name)
	}
	var pods []corev1.Pod
	err = d.Wait(ctx, "a pod on every node", func(ctx context.Context) (err error) {
		pods, err = c.probePods(ctx, namespace, d.Except)
		return err
	})
	if err != nil {
		return err
	}
	targets, err := servedURLs(pods, d.DualStack)
	if err != nil {
		return err
	}
	err = parallel.Each(50, pods, func(p corev1.Pod) error { return c.startClientPod(ctx, namespace, d.Image, p, pods, targets, urls) })
	if err != nil {
		return err
	}
	return d.Wait(ctx, "pods to reach each other by address and by name", func(ctx context.Context) error {
		return c.clientPodsSucceeded(ctx, namespace, name, pods)
	})
}

// startProbe makes the Service and the serving DaemonSet, and returns the Service's
// cluster IP.
func (c *Client) startProbe(ctx context.Context, namespace, image string) (string, error) {
	meta := metav1.ObjectMeta{Name: probeName, Namespace: namespace, Labels: map[string]string{"app": probeName}}
	service, err := c.createProbeService(ctx, namespace, probeName)
	if err != nil {
		return "", err
	}
	_, err = c.AppsV1().DaemonSets(namespace).Create(ctx, &appsv1.DaemonSet{
		ObjectMeta: meta,
		Spec: appsv1.DaemonSetSpec{
			Selector: &metav1.LabelSelector{MatchLabels: meta.Labels},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: meta.Labels},
				Spec:       probePodSpec(image, nil),
			},
		},
	}, metav1.CreateOptions{})
	return service, err
}

// createProbeService returns the Service's cluster IP. Without a family, it gets the cluster's first.
func (c *Client) createProbeService(ctx context.Context, namespace, name string, family ...corev1.IPFamily) (string, error) {
	labels := map[string]string{"app": probeName}
	service, err := c.CoreV1().Services(namespace).Create(ctx, &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace, Labels: labels},
		Spec: corev1.ServiceSpec{
			Selector: labels, IPFamilies: family,
			Ports: []corev1.ServicePort{{Port: 80, TargetPort: intstr.FromInt32(probePort)}},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		return "", err
	}
	return service.Spec.ClusterIP, nil
}

// PodIPv6 returns a pod's IPv6 address, or "".
func PodIPv6(p *corev1.Pod) string {
	for _, ip := range p.Status.PodIPs {
		if strings.Contains(ip.IP, ":") {
			return ip.IP
		}
	}
	return ""
}

func serviceURL(ip string) string {
	return "http://" + strings.TrimSuffix(net.JoinHostPort(ip, ""), ":")
}

func servedURL(ip string) string { return "http://" + net.JoinHostPort(ip, fmt.Sprint(probePort)) }

// servedURLs returns the addresses of each pod, by its name.
func servedURLs(pods []corev1.Pod, dualStack bool) (map[string][]string, error) {
	urls := map[string][]string{}
	for _, p := range pods {
		urls[p.Name] = []string{servedURL(p.Status.PodIP)}
		if !dualStack {
			continue
		}
		if PodIPv6(&p) == "" {
			return nil, fmt.Errorf("a pod on %s got no IPv6 address, although the cluster is dual stack: turn IPv6 on in its pod network", p.Spec.NodeName)
		}
		urls[p.Name] = append(urls[p.Name], servedURL(PodIPv6(&p)))
	}
	return urls, nil
}

// probePodSpec returns a server pod, or a client pod if urls are given.
func probePodSpec(image string, urls []string) corev1.PodSpec {
	spec := corev1.PodSpec{
		Tolerations:                   []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
		AutomountServiceAccountToken:  new(false),
		TerminationGracePeriodSeconds: new(int64(0)),
	}
	container := corev1.Container{
		Name: "serve", Image: image, ImagePullPolicy: corev1.PullIfNotPresent,
		TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
		SecurityContext: &corev1.SecurityContext{
			AllowPrivilegeEscalation: new(false), RunAsNonRoot: new(true), RunAsUser: new(int64(65532)),
			Capabilities:   &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
		},
	}
	if urls == nil {
		container.ReadinessProbe = &corev1.Probe{
			ProbeHandler:  corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: "/", Port: intstr.FromInt32(probePort)}},
			PeriodSeconds: 1,
		}
		spec.Containers = []corev1.Container{container}
		return spec
	}
	spec.RestartPolicy = corev1.RestartPolicyOnFailure
	container.Name, container.Args = "ask", append([]string{"get"}, urls...)
	spec.Containers = []corev1.Container{container}
	return spec
}

// probePods returns the DaemonSet's pods once each node has a ready one.
func (c *Client) probePods(ctx context.Context, namespace string, except []string) ([]corev1.Pod, error) {
	nodes, err := c.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	list, err := c.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: "app=" + probeName})
	if err != nil {
		return nil, err
	}
	nodes.Items = slices.DeleteFunc(nodes.Items, func(n corev1.Node) bool { return slices.Contains(except, n.Name) })
	// A pod without a node does not count: it may be meant for one that is left out.
	list.Items = slices.DeleteFunc(list.Items, func(p corev1.Pod) bool {
		return len(except) > 0 && (p.Spec.NodeName == "" || slices.Contains(except, p.Spec.NodeName))
	})
	var unready []*corev1.Pod
	for _, p := range list.Items {
		if podState(&p) != podReady {
			unready = append(unready, &p)
		}
	}
	if len(unready) > 0 {
		return nil, errors.New("not ready: " + strings.Join(c.troubles(ctx, unready), ", "))
	}
	var without []string
	for _, n := range nodes.Items {
		if !hasPodOn(list.Items, n.Name) {
			without = append(without, n.Name)
		}
	}
	if len(without) > 0 {
		why := c.lastWarnings(ctx, namespace, "DaemonSet")[probeName]
		if len(list.Items) == 0 {
			why += c.noLeader(ctx)
		}
		return nil, errors.New("no pod on " + strings.Join(without, ", ") + why)
	}
	if len(list.Items) != len(nodes.Items) {
		return nil, fmt.Errorf("%d pods on %d nodes", len(list.Items), len(nodes.Items))
	}
	return list.Items, nil
}

// noLeader says so if the controller manager or the scheduler does not work, which leaves no event.
func (c *Client) noLeader(ctx context.Context) string {
	if _, err := c.Leaders(ctx); err != nil {
		return "; " + err.Error()
	}
	return ""
}

func hasPodOn(pods []corev1.Pod, node string) bool {
	return slices.ContainsFunc(pods, func(p corev1.Pod) bool { return p.Spec.NodeName == node })
}

func (c *Client) startClientPod(ctx context.Context, namespace, image string, from corev1.Pod, all []corev1.Pod, targets map[string][]string, common []string) error {
	urls := append([]string{}, common...)
	for _, p := range all {
		if p.Name != from.Name {
			urls = append(urls, targets[p.Name]...)
		}
	}
	spec := probePodSpec(image, urls)
	spec.NodeName = from.Spec.NodeName
	_, err := c.CoreV1().Pods(namespace).Create(ctx, &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "ask-" + from.Spec.NodeName, Namespace: namespace, Labels: map[string]string{"app": "ask"}},
		Spec:       spec,
	}, metav1.CreateOptions{})
	return err
}

// clientPodsSucceeded checks that every client pod has reached all servers and the DNS name.
func (c *Client) clientPodsSucceeded(ctx context.Context, namespace, name string, servers []corev1.Pod) error {
	list, err := c.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: "app=ask"})
	if err != nil {
		return err
	}
	var lines, silent []string
	var starting []*corev1.Pod
	succeeded := 0
	for _, p := range list.Items {
		switch out := JudgePod(&p).Output; {
		case exitedWell(&p):
			succeeded++
		case out != "":
			lines = append(lines, unanswered(p.Spec.NodeName, out, name, servers)...)
		case podState(&p) != podReady:
			starting = append(starting, &p)
		default:
			silent = append(silent, p.Spec.NodeName+" (its pod runs, but has no result yet)")
		}
	}
	if succeeded == len(servers) {
		return nil
	}
	for _, p := range servers {
		if !hasPodOn(list.Items, p.Spec.NodeName) {
			silent = append(silent, p.Spec.NodeName+" (its pod was deleted)")
		}
	}
	head := slices.Concat([]string{fmt.Sprintf("%d of %d nodes passed", succeeded, len(servers))}, c.troubles(ctx, starting), silent)
	return errors.New(strings.Join(append([]string{strings.Join(head, ", ")}, lines...), "\n  "))
}

// exitedWell does not wait for the pod's phase, which changes only after its sandbox is gone.
func exitedWell(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodSucceeded || slices.ContainsFunc(p.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.State.Terminated != nil && c.State.Terminated.ExitCode == 0
	})
}

// unanswered explains a client pod's output, which has a line for each failed URL.
func unanswered(node, out, name string, servers []corev1.Pod) []string {
	var lines []string
	verdict := "addresses work, but names do not resolve"
	for line := range strings.Lines(out) {
		line = strings.TrimPrefix(strings.TrimSpace(line), "echo: ")
		if !strings.Contains(line, name) {
			verdict = "pods are not reached by their addresses"
		}
		if i := slices.IndexFunc(servers, func(p corev1.Pod) bool {
			return strings.Contains(line, "//"+p.Status.PodIP+":") || strings.Contains(line, "//["+PodIPv6(&p)+"]:")
		}); i >= 0 {
			line += " (the pod on " + servers[i].Spec.NodeName + ")"
		}
		lines = append(lines, node+": "+line)
	}
	return append([]string{node + ": " + verdict}, lines...)
}
