package admission

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/paging"
)

// WithoutDeadWebhooks runs work once, while the webhooks that do not answer are bypassed. It is for work that
// waits for the writes of kubelets and controllers, whose errors DespiteDeadWebhooks would never see.
func WithoutDeadWebhooks(ctx context.Context, client *kube.Client, tell func(string), work func(context.Context) error) error {
	if dead := findDead(ctx, client); len(dead) > 0 {
		for _, name := range dead {
			tell(bypassNotice(name))
		}
		if err := Bypass(ctx, client, dead); err != nil {
			return errors.Join(err, EndBypass(ctx, client))
		}
	}
	err := work(ctx)
	return errors.Join(err, EndBypass(ctx, client))
}

// findDead does not trust the Services alone: they list the pods of a lost node for a while, and those of a
// backup too. So it tries two writes as dry runs, each of which names one webhook at most. A cluster whose
// webhooks cannot be listed has none that could be bypassed.
func findDead(ctx context.Context, client *kube.Client) (names []string) {
	hooks, _ := Webhooks(ctx, client)
	if len(hooks) == 0 {
		return nil
	}
	ctx = paging.Extend(ctx, longestCall)
	dry := metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}
	meta := metav1.ObjectMeta{Name: "ha-install-probe"}
	pod := corev1.PodSpec{Containers: []corev1.Container{{Name: "probe", Image: "registry.k8s.io/pause"}}}
	_, ofNode := client.CoreV1().Nodes().Create(ctx, &corev1.Node{ObjectMeta: meta}, dry)
	_, ofPod := client.CoreV1().Pods(metav1.NamespaceDefault).Create(ctx, &corev1.Pod{ObjectMeta: meta, Spec: pod}, dry)
	names = slices.Concat(withoutService(hooks), unanswered(ofNode), unanswered(ofPod))
	return slices.Compact(slices.Sorted(slices.Values(names)))
}
