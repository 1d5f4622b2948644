package podnetwork

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/kube/workload"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// AwaitPlugin waits until the pods of a pod network's chart run as InstallPlugin has described them.
// It ignores the excepted nodes.
func AwaitPlugin(s *session.Session, except ...string) []phase.Stage {
	t := netplugin.Of(s.Cluster).Traits()
	if t.Release == "" {
		return nil
	}
	agents := UnlessAgentCrashes(s, gate.RolledOut(s, t.Agent.Namespace, t.Agent.Name, except...))
	limit := gate.RolloutTimeout(s) + timing.RestartTimeout // each of up to ten rounds must stay ready for a while
	return []phase.Stage{phase.One(phase.Phase{Name: "network-rollout", Gate: []phase.Check{OperatorRuns(s), agents}, GateTimeout: limit})}
}

// hopelessRestarts take about a minute of the kubelet's back-off.
const hopelessRestarts = 3

// UnlessAgentCrashes ends a wait during which one of the plugin's agents keeps crashing. Earlier crashes
// alone do not count: their cause may be what this run has repaired.
func UnlessAgentCrashes(s *session.Session, c phase.Check) phase.Check {
	t, run, before := netplugin.Of(s.Cluster).Traits(), c.Run, map[types.UID]int{}
	c.Every, c.Run = time.Second, func(ctx context.Context) error {
		waiting := run(ctx)
		if waiting == nil {
			return nil
		}
		client, err := s.AnyAPI(ctx)
		if err != nil {
			return waiting
		}
		pods, err := client.CoreV1().Pods(t.Agent.Namespace).List(ctx, metav1.ListOptions{LabelSelector: "k8s-app=" + t.Agent.Name})
		if err != nil {
			return waiting
		}
		for _, p := range pods.Items {
			v := kube.JudgePod(&p)
			if first, seen := before[p.UID]; !seen {
				before[p.UID] = v.Restarts
			} else if v.Restarts > first && v.Restarts >= hopelessRestarts && v.Ended != nil && v.Ended.ExitCode != 0 {
				return phase.Final(fmt.Errorf("%w: %s's agent on %s\nwhy: %s\nrun: kubectl -n %s logs %s --all-containers; correct its values or the host, then the same command again",
					failure.ErrCrash, t.Name, p.Spec.NodeName, lastWords(ctx, client, p, v.Container), p.Namespace, p.Name))
			}
		}
		return waiting
	}
	return c
}

// lastWords reads the log, because the kubelet cuts the end off the termination message of a pod with many containers.
func lastWords(ctx context.Context, client *kube.Client, p corev1.Pod, container string) string {
	out, err := client.CoreV1().Pods(p.Namespace).GetLogs(p.Name, &corev1.PodLogOptions{Container: container, TailLines: new(int64(1000))}).DoRaw(ctx)
	if err != nil {
		return kube.PodTrouble(&p)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	slices.Reverse(lines)
	return diagnose.Printable(lines[max(0, slices.IndexFunc(lines, fatalLine.MatchString))])
}

var fatalLine = regexp.MustCompile(`^(Error|panic): |level=fatal`)

// OperatorRuns waits for a ready pod of the plugin's operator, once no old one is left. The other
// may be on a dead node.
func OperatorRuns(s *session.Session) phase.Check {
	t := netplugin.Of(s.Cluster).Traits()
	return phase.Check{Name: t.Operator + " to be ready", Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		d, err := client.AppsV1().Deployments(t.Agent.Namespace).Get(ctx, t.Operator, metav1.GetOptions{})
		if err != nil {
			return err
		}
		pods, err := client.CoreV1().Pods(t.Agent.Namespace).List(ctx, metav1.ListOptions{LabelSelector: "name=" + t.Operator})
		if err != nil {
			return err
		}
		seen := fmt.Sprintf("of its %d pods, %d are updated", d.Status.Replicas, d.Status.UpdatedReplicas)
		for _, p := range pods.Items {
			if !workload.Ready(&p) {
				seen += "; " + p.Name + ": " + cmp.Or(kube.PodTrouble(&p), "terminating")
			} else if d.Status.ObservedGeneration >= d.Generation && d.Status.UpdatedReplicas >= d.Status.Replicas {
				return nil
			}
		}
		return errors.New(seen)
	})}
}

// IsOperator reports whether a pod belongs to the operator of the inventory's plugin.
func IsOperator(c *inventory.Cluster, p corev1.Pod) bool {
	t := netplugin.Of(c).Traits()
	return t.Operator != "" && p.Namespace == t.Agent.Namespace && p.Labels["name"] == t.Operator
}

// DeletePods deletes the pods of a namespace that match. It does not wait for them.
func DeletePods(ctx context.Context, s *session.Session, namespace string, match func(corev1.Pod) bool) error {
	client, err := s.AnyAPI(ctx)
	if err != nil {
		return err
	}
	list, err := client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, p := range list.Items {
		if !match(p) {
			continue
		}
		if err := client.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// AfterRestore restarts a plugin that keeps objects for each pod. Running pods keep their connections.
func AfterRestore(s *session.Session) []phase.Phase {
	t := netplugin.Of(s.Cluster).Traits()
	if !t.KeepsState {
		return nil
	}
	return []phase.Phase{{
		Name: "restart-network",
		Do: func(ctx context.Context) error {
			return DeletePods(ctx, s, t.Agent.Namespace, func(p corev1.Pod) bool {
				owner := metav1.GetControllerOf(&p)
				return IsOperator(s.Cluster, p) || owner != nil && owner.Kind == "DaemonSet" && owner.Name == t.Agent.Name
			})
		},
		Gate: []phase.Check{gate.PodNetworkReady(s)}, GateTimeout: timing.RestartTimeout,
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeRestart, Name: t.Name, Text: "it writes its objects again"}),
	}}
}
