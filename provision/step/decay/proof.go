package decay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/workload"
	"github.com/ha-install/ha-install/provision/run/session"
)

// proofNamespace is that of the data path's probe, so that its runs and drains clear away what a killed proof has left.
const proofNamespace = "ha-install-verify"

// Prove starts a pod on each of the nodes, waits until the node reaches it, and deletes it. image is the bundle's
// probe; without one, the phase says that it proves nothing.
func Prove(s *session.Session, image string, nodes ...string) phase.Phase {
	return phase.Phase{
		Name: "new-pod",
		Done: func(ctx context.Context) (bool, error) {
			if image == "" {
				phase.Tell(ctx, "no new pod was tried on "+strings.Join(nodes, ", ")+`: no image with purpose "probe" is in the bundle`)
			}
			return image == "", nil
		},
		Do: s.WithAPI(func(ctx context.Context, client *kube.Client) (err error) {
			namespace, err := client.CreateTempNamespace(ctx, proofNamespace)
			defer func() { err = errors.Join(err, client.DeleteTempNamespace(ctx, namespace, 0, func(string) {})) }()
			if err != nil {
				return err
			}
			const atOnce = 50
			return parallel.Each(atOnce, nodes, func(node string) error { return repair{s, node}.prove(ctx, client, newPod(namespace, node, image)) })
		}),
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRun, Name: "a new pod on " + strings.Join(nodes, ", "), Text: "it must start, and is then deleted",
		}),
	}
}

func newPod(namespace, node, image string) *corev1.Pod {
	const port = 8080 // of the image's server
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "new-" + node},
		Spec: corev1.PodSpec{
			NodeName:                      node,
			Tolerations:                   []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
			AutomountServiceAccountToken:  new(false),
			TerminationGracePeriodSeconds: new(int64(0)),
			Containers: []corev1.Container{{
				Name: "serve", Image: image, ImagePullPolicy: corev1.PullIfNotPresent,
				ReadinessProbe: &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: "/", Port: intstr.FromInt32(port)}}, PeriodSeconds: 1},
				SecurityContext: &corev1.SecurityContext{
					AllowPrivilegeEscalation: new(false), RunAsNonRoot: new(true), RunAsUser: new(int64(65532)),
					Capabilities:   &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
					SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
				},
			}},
		},
	}
}

func (r repair) prove(ctx context.Context, client *kube.Client, p *corev1.Pod) error {
	created, err := client.CoreV1().Pods(p.Namespace).Create(ctx, p, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	var failure *Failure
	err = r.await(ctx, "a new pod on "+r.node, func(ctx context.Context, client *kube.Client) error {
		now, err := client.CoreV1().Pods(created.Namespace).Get(ctx, created.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if p = now; workload.Ready(p) || p.Status.Reason == nodeIsFull {
			return nil
		}
		events, err := sandboxEvents(ctx, client, p.Namespace)
		if _, waits := waitingSince(p); waits {
			failure = failureOf(p, events, time.Time{})
		}
		if failure != nil {
			return nil
		}
		return errors.Join(err, errors.New(kube.PodTrouble(p)))
	})
	switch {
	case err != nil:
		return err
	case failure != nil:
		return fmt.Errorf("%s cannot start a pod\nwhy: %s\nrun: %s, which sets its runtime up anew", r.node, failure.Words, advice.Replace(r.node))
	case p.Status.Reason == nodeIsFull:
		phase.Tell(ctx, "no new pod was tried on "+r.node+", because it has as many as its kubelet allows")
		return nil
	}
	started := cmp.Or(condition(p, corev1.PodReady).LastTransitionTime.Time, time.Now()).UTC().Format(time.RFC3339)
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, provenAt, started)
	_, err = client.CoreV1().Nodes().Patch(ctx, r.node, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

// nodeIsFull is the kubelet's reason for rejecting a pod beyond maxPods.
const nodeIsFull = "OutOfpods"
