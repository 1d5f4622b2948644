package cordon

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// releaseTimeout keeps a broken storage driver from holding a repair up.
	releaseTimeout = time.Minute
	releasePoll    = time.Second
	// mostNamed is how many pods and volumes a message names.
	mostNamed = 5
)

// ReleasePods lets the pods and volumes of dead hosts go to other Nodes. stillDead runs directly before the taint, which must
// never reach a host that answers. What has not left after releaseTimeout gets a warning.
func ReleasePods(s *session.Session, nodes []string, stillDead ...phase.Check) phase.Phase {
	p := phase.Phase{
		Name: "release-pods", Needs: stillDead,
		Done: func(ctx context.Context) (bool, error) {
			for _, name := range nodes {
				if done, err := released(ctx, s, name); !done || err != nil {
					return false, err
				}
			}
			return true, nil
		},
		Do: func(ctx context.Context) error {
			err := s.WithAPI(func(ctx context.Context, client *kube.Client) error {
				return parallel.Each(requestsAtOnce, nodes, func(name string) error { return client.TaintOutOfService(ctx, name) })
			})(ctx)
			if err != nil {
				return err
			}
			return awaitRelease(ctx, s, nodes)
		},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeObject, Name: "Node " + strings.Join(nodes, ", "),
			Text: "gets the taint " + corev1.TaintNodeOutOfService + ", so its pods and volumes go to other Nodes",
		}),
	}
	if len(nodes) == 1 {
		p.Host = nodes[0]
	}
	return p
}

func released(ctx context.Context, s *session.Session, node string) (bool, error) {
	return session.FromAPI(s, func(ctx context.Context, client *kube.Client) (bool, error) {
		n, err := client.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return true, nil
		}
		if err != nil || !kube.IsOutOfService(n) {
			return false, err
		}
		held, err := client.HeldBy(ctx, node)
		return len(held) == 0 && err == nil, err
	})(ctx)
}

// awaitRelease fails only if the run ends.
func awaitRelease(ctx context.Context, s *session.Session, nodes []string) error {
	waiting, cancel := timing.WithTimeout(ctx, releaseTimeout, timing.StepTrips)
	defer cancel()
	err := phase.Wait(waiting, phase.Check{
		Name: "the pods and volumes to leave " + strings.Join(nodes, ", "), Every: releasePoll,
		Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
			each, err := parallel.Try(requestsAtOnce, nodes, func(name string) ([]string, error) {
				if err := client.FinishDeletions(ctx, name); err != nil {
					return nil, err
				}
				return client.HeldBy(ctx, name)
			})
			if held := slices.Concat(each...); err == nil && len(held) > 0 {
				return fmt.Errorf("%d are left, such as %s", len(held), strings.Join(held[:min(len(held), mostNamed)], ", "))
			}
			return err
		}),
	})
	if err != nil && ctx.Err() == nil {
		phase.Tell(ctx, "warning: stopped "+err.Error()+"\nKubernetes goes on by itself; if a volume stays attached, check its storage driver")
	}
	return ctx.Err()
}

// LiftTaint undoes ReleasePods, for a host that answers again.
func LiftTaint(s *session.Session, node string) phase.Phase {
	return PastDeadWebhooks(s, phase.Phase{
		Name: "lift-taint", Host: node,
		Done: func(ctx context.Context) (bool, error) {
			n, err := session.FetchNode(ctx, s, node)
			return err == nil && !kube.HasOurOutOfService(n), err
		},
		Do:      liftTaint(s, node),
		Explain: phase.Explains(explainLiftedTaint(node)),
	})
}

func liftTaint(s *session.Session, node string) func(context.Context) error {
	return s.WithAPI(func(ctx context.Context, client *kube.Client) error { return client.LiftOutOfService(ctx, node) })
}

func explainLiftedTaint(node string) phase.Change {
	return phase.Change{Kind: phase.ChangeObject, Name: "Node " + node, Text: "loses the taint " + corev1.TaintNodeOutOfService}
}
