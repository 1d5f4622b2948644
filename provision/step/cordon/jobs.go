package cordon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/workload"
)

// awaitJobs lets the Jobs on a cordoned Node finish that an eviction would fail.
func (d *Drainer) awaitJobs(ctx context.Context, node string) error {
	patience := d.Workloads.ForJobs()
	if patience == 0 {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var running []string
	err := phase.Wait(waiting, phase.Check{Name: "the Jobs on " + node, Every: 5 * workloadPoll, Run: d.Session.WithAPI(func(ctx context.Context, client *kube.Client) error {
		now, err := d.jobsAtRisk(ctx, client, node)
		if err != nil || len(now) == 0 {
			return err
		}
		running = now
		return errors.New(strings.Join(running, ", "))
	})})
	if err == nil || len(running) == 0 || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("did not drain %s, where Jobs still run after %s: %s\nwhy: they have no retry left, so an eviction would fail them\n"+
		"run: the same command with a longer --wait-for-jobs, or with only --ignore-workloads to let them fail",
		node, patience, strings.Join(running, ", "))
}

// jobsAtRisk returns none for a Node that is not ready, whose pods would never be seen to finish.
func (d *Drainer) jobsAtRisk(ctx context.Context, client *kube.Client, node string) ([]string, error) {
	pods, _, err := client.PodsToEvict(ctx, node)
	if err != nil {
		return nil, err
	}
	evicted := slices.DeleteFunc(pods, func(p corev1.Pod) bool { return d.Options.Only != nil && !d.Options.Only(p) })
	jobs, err := workload.JobsThatWouldFail(ctx, client, evicted)
	if len(jobs) == 0 {
		return nil, err
	}
	n, err := client.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
	if err != nil || kube.NodeState(n) != string(corev1.NodeReady) {
		return nil, err
	}
	return jobs, nil
}
