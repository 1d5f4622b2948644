package endpoint

import (
	"context"
	"errors"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/pager"
	"k8s.io/utils/ptr"
)

// oldTemplates returns the workloads whose pod template has the address. A CronJob or a Deployment
// without replicas has no pod that would show it.
func oldTemplates(ctx context.Context, client kubernetes.Interface, address string) (names []string, _ error) {
	see := func(kind string, o metav1.ObjectMeta, template corev1.PodTemplateSpec) {
		if o.DeletionTimestamp == nil && mentions(&corev1.Pod{Spec: template.Spec}, address) {
			names = append(names, kind+" "+o.Namespace+"/"+o.Name)
		}
	}
	apps, batch := client.AppsV1(), client.BatchV1()
	err := errors.Join(
		eachItem(ctx, apps.Deployments("").List, func(o *appsv1.Deployment) { see("Deployment", o.ObjectMeta, o.Spec.Template) }),
		eachItem(ctx, apps.StatefulSets("").List, func(o *appsv1.StatefulSet) { see("StatefulSet", o.ObjectMeta, o.Spec.Template) }),
		eachItem(ctx, apps.DaemonSets("").List, func(o *appsv1.DaemonSet) { see("DaemonSet", o.ObjectMeta, o.Spec.Template) }),
		eachItem(ctx, batch.CronJobs("").List, func(o *batchv1.CronJob) { see("CronJob", o.ObjectMeta, o.Spec.JobTemplate.Spec.Template) }),
		eachItem(ctx, batch.Jobs("").List, func(o *batchv1.Job) {
			if ptr.Deref(o.Spec.Suspend, false) { // any other has pods, or has finished
				see("Job", o.ObjectMeta, o.Spec.Template)
			}
		}),
	)
	return names, err
}

func eachItem[List, Item runtime.Object](ctx context.Context, list func(context.Context, metav1.ListOptions) (List, error), see func(Item)) error {
	pages := pager.New(func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return list(ctx, o) })
	return pages.EachListItem(ctx, metav1.ListOptions{}, func(o runtime.Object) error {
		see(o.(Item))
		return nil
	})
}
