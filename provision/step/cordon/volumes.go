package cordon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
)

// wave says when a pod stops before a shutdown.
type wave int

const (
	// withNetworkVolume pods go first: they cannot unmount once their storage has stopped.
	withNetworkVolume wave = iota
	// withLocalVolume pods include that storage, and databases.
	withLocalVolume
	// unmanaged pods have a volume, but nothing would make them again. They stop with their host.
	unmanaged
	withHost
)

// waveOf takes a claim for a network volume unless local has its "namespace/name".
func waveOf(p *corev1.Pod, local map[string]bool) wave {
	w := withHost
	for _, v := range p.Spec.Volumes {
		claim := p.Name + "-" + v.Name // of an ephemeral volume
		if v.PersistentVolumeClaim != nil {
			claim = v.PersistentVolumeClaim.ClaimName
		}
		switch claims := v.PersistentVolumeClaim != nil || v.Ephemeral != nil; {
		case claims && local[p.Namespace+"/"+claim]:
			w = min(w, withLocalVolume)
		case claims, v.NFS != nil, v.ISCSI != nil, v.FC != nil, v.CSI != nil:
			w = withNetworkVolume
		}
	}
	switch owner := metav1.GetControllerOf(p); {
	case w == withHost, p.Status.Phase == corev1.PodSucceeded, p.Status.Phase == corev1.PodFailed:
		return withHost
	case owner == nil:
		return unmanaged
	case owner.Kind == "DaemonSet" || owner.Kind == "Node": // it would be back at once
		return withHost
	}
	return w
}

// waves returns the pods with volumes. It ignores those of Nodes that are down, which nothing would end.
func (d *Drainer) waves(ctx context.Context, client *kube.Client) (map[wave][]corev1.Pod, error) {
	up, err := d.nodesWhere(ctx, func(n corev1.Node) bool { return kube.NodeState(&n) == "Ready" && d.Session.LeftOut()[n.Name] == nil })
	if err != nil {
		return nil, err
	}
	volumes, err := client.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	local := map[string]bool{}
	for _, v := range volumes.Items {
		if claim := v.Spec.ClaimRef; claim != nil {
			local[claim.Namespace+"/"+claim.Name] = v.Spec.Local != nil || v.Spec.HostPath != nil
		}
	}
	all := map[wave][]corev1.Pod{}
	err = session.EachPodOf(ctx, d.Session, metav1.NamespaceAll, kube.ScheduledPods, func(p corev1.Pod) {
		if w := waveOf(&p, local); w != withHost && slices.Contains(up, p.Spec.NodeName) {
			all[w] = append(all[w], p)
		}
	})
	return all, err
}

func podNames(pods []corev1.Pod) string {
	var names []string
	for _, p := range pods {
		names = append(names, p.Namespace+"/"+p.Name)
	}
	return strings.Join(slices.Sorted(slices.Values(names)), ", ")
}

// StopPodsWithVolumes follows CordonAll. It gives each such pod its own grace period, where a host's shutdown
// gives it seconds. It deletes them: with every Node cordoned, no budget would allow a second eviction.
func (d *Drainer) StopPodsWithVolumes() phase.Phase {
	return phase.Phase{
		Name: "stop-pods",
		Done: session.FromAPI(d.Session, func(ctx context.Context, client *kube.Client) (bool, error) {
			all, err := d.waves(ctx, client)
			if len(all[unmanaged]) > 0 {
				phase.Tell(ctx, "warning: these pods have volumes but no controller, so they stop only with their hosts: "+podNames(all[unmanaged]))
			}
			return len(all[withNetworkVolume])+len(all[withLocalVolume]) == 0, err
		}),
		Do: d.Session.WithAPI(func(ctx context.Context, client *kube.Client) error {
			all, err := d.waves(ctx, client)
			for w := withNetworkVolume; w <= withLocalVolume && err == nil; w++ {
				err = d.stopPods(ctx, client, all[w])
			}
			return err
		}),
		Explain: session.FromAPI(d.Session, func(ctx context.Context, client *kube.Client) (changes []phase.Change, _ error) {
			all, err := d.waves(ctx, client)
			for w, kind := range []string{withNetworkVolume: "network", withLocalVolume: "local"} {
				if pods := all[wave(w)]; len(pods) > 0 {
					changes = append(changes, phase.Change{Kind: phase.ChangeClean, Name: "pods with " + kind + " volumes", Text: "end, whatever their budgets say: " + podNames(pods)})
				}
			}
			return changes, err
		}),
	}
}

// stopPods waits until the pods are gone, which a kubelet allows only after their volumes are unmounted.
func (d *Drainer) stopPods(ctx context.Context, client *kube.Client, pods []corev1.Pod) error {
	err := parallel.Each(requestsAtOnce, pods, func(p corev1.Pod) error {
		err := client.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, *metav1.NewPreconditionDeleteOptions(string(p.UID)))
		if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, cmp.Or(d.Options.Timeout, DefaultDrainTimeout))
	defer cancel()
	err = phase.Wait(waiting, phase.Check{Name: "pods to end", Every: workloadPoll, Run: func(ctx context.Context) error {
		left, _ := parallel.Try(requestsAtOnce, pods, func(p corev1.Pod) ([]corev1.Pod, error) { // no answer counts as still there
			now, err := client.CoreV1().Pods(p.Namespace).Get(ctx, p.Name, metav1.GetOptions{})
			if apierrors.IsNotFound(err) || err == nil && now.UID != p.UID {
				return nil, nil
			}
			return []corev1.Pod{p}, nil
		})
		pods = slices.Concat(left...)
		if len(pods) > 0 {
			return errors.New(podNames(pods))
		}
		return nil
	}})
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w\nwhy: they have not ended within --pod-timeout; all hosts still run\nrun: the same command again, to wait longer; or ha-install start INVENTORY, to stay in service", err)
	}
	return err
}
