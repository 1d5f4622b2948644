package cordon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/workload"
	"github.com/ha-install/ha-install/provision/run/session"
)

// DefaultWorkloadTimeout is the default time for evicted workloads to become ready again.
const DefaultWorkloadTimeout = 10 * time.Minute

// Evicted is the Node annotation that records how ready the controllers of its pods were before its
// drain. It stays until they are as ready again, so that any later run waits for them.
const Evicted = "ha-install.io/evicted"

// Patience says how a run waits for the workloads that it evicted.
type Patience struct {
	Timeout time.Duration // for each Node; 0 means DefaultWorkloadTimeout
	Ignore  bool          // go on without them
	// Jobs is how long a cordoned Node waits for the Jobs that an eviction would fail. See ForJobs for 0.
	Jobs time.Duration
}

// ForJobs returns how long a drain waits for the Jobs that it would fail. It evicts them at once, which is 0,
// only if the run goes on without its workloads.
func (p Patience) ForJobs() time.Duration {
	if p.Ignore {
		return p.Jobs
	}
	return cmp.Or(p.Jobs, p.Timeout, DefaultWorkloadTimeout)
}

// WorkloadsError means that evicted workloads did not return, or would not.
type WorkloadsError struct{ What, Why, Run string }

func (e *WorkloadsError) Error() string {
	return e.What + "\nwhy: " + e.Why + "\nrun: " + e.Run + "; then the same command again. To go on without these workloads, add --ignore-workloads"
}

// note returns the annotation for a Node that is about to be drained. It keeps what an interrupted
// drain recorded, because some of those pods are gone by now.
func (d *Drainer) note(ctx context.Context, client *kube.Client, name string) (map[string]string, error) {
	if d.Workloads.Ignore {
		return nil, nil
	}
	n, err := client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	pods, _, err := client.PodsToEvict(ctx, name)
	if err != nil {
		return nil, err
	}
	now, err := workload.Measure(ctx, client, pods)
	if err != nil {
		return nil, err
	}
	return noteOf(*n, now)
}

// notes is note for many Nodes, by name.
func (d *Drainer) notes(ctx context.Context, client *kube.Client, nodes []corev1.Node) (map[string]map[string]string, error) {
	if d.Workloads.Ignore {
		return nil, nil
	}
	now, err := workload.MeasureNodes(ctx, client)
	if err != nil {
		return nil, err
	}
	notes := map[string]map[string]string{}
	for _, n := range nodes {
		if notes[n.Name], err = noteOf(n, now[n.Name]); err != nil {
			return nil, err
		}
	}
	return notes, nil
}

func noteOf(n corev1.Node, now []workload.Level) (map[string]string, error) {
	before, err := noted(n)
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(workload.Merge(before, now))
	return map[string]string{Evicted: string(data)}, err
}

// noted returns the levels that the Nodes' annotations record.
func noted(nodes ...corev1.Node) (all []workload.Level, err error) {
	for _, n := range nodes {
		var levels []workload.Level
		if err := json.Unmarshal([]byte(cmp.Or(n.Annotations[Evicted], "[]")), &levels); err != nil {
			return nil, fmt.Errorf("the annotation %s of Node %s is damaged: %w\nrun: kubectl annotate node %s %s-", Evicted, n.Name, err, n.Name, Evicted)
		}
		all = append(all, levels...)
	}
	return workload.Merge(all), nil
}

// AwaitWorkloads waits until the controllers of the pods that were evicted from a Node are as ready
// as before. It ends early if that is hopeless.
func (d *Drainer) AwaitWorkloads(name string) phase.Phase {
	change := phase.Change{Kind: phase.ChangeObject, Name: "Node " + name, Text: "the run goes on when the workloads of its evicted pods are as ready as before"}
	p := phase.Phase{
		Name: "workloads", Host: name,
		Done: func(ctx context.Context) (bool, error) {
			n, err := session.FetchNode(ctx, d.Session, name)
			if apierrors.IsNotFound(err) {
				return true, nil
			}
			return err == nil && n.Annotations[Evicted] == "", err
		},
		Do: func(ctx context.Context) error {
			// The workloads of the batch's other Nodes may be what this one's need.
			if _, err := d.awaitOwed(ctx, name); err != nil {
				return err
			}
			return d.forget(ctx, name)
		},
	}
	if d.Workloads.Ignore {
		change.Text = "forgets the workloads that an earlier run evicted"
	} else {
		p.After = []string{"drain"}
		p.Foresee = phase.Foresees(phase.ToChange, change)
	}
	p.Explain = phase.Explains(change)
	return p
}

// awaitEarlierRuns keeps any verb from draining the next Node while an earlier one's workloads are down.
func (d *Drainer) awaitEarlierRuns(ctx context.Context) error {
	if d.Workloads.Ignore {
		return nil
	}
	names, err := d.awaitOwed(ctx, "")
	if err != nil {
		return err
	}
	return d.forget(ctx, names...)
}

// awaitOwed waits for the workloads of a Node, and of all that are in service again. Those of other
// cordoned Nodes may have no place to return to yet. It returns the Nodes' names.
func (d *Drainer) awaitOwed(ctx context.Context, name string) (names []string, err error) {
	if d.Workloads.Ignore {
		return nil, nil
	}
	nodes, err := session.FetchNodes(ctx, d.Session)
	if err != nil {
		return nil, err
	}
	nodes = slices.DeleteFunc(nodes, func(n corev1.Node) bool {
		return n.Annotations[Evicted] == "" || n.Name != name && (n.Spec.Unschedulable || d.Session.LeftOut()[n.Name] != nil)
	})
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	levels, err := noted(nodes...)
	if err != nil || len(levels) == 0 {
		return names, err
	}
	return names, d.await(ctx, strings.Join(names, ", "), levels)
}

const workloadPoll = time.Second

func (d *Drainer) await(ctx context.Context, from string, levels []workload.Level) error {
	timeout := cmp.Or(d.Workloads.Timeout, DefaultWorkloadTimeout)
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	poll := workload.Poll{Levels: levels}
	var watch workload.Watch
	var lags []workload.Lag
	hopeless := false
	err := phase.Wait(waiting, phase.Check{Name: "the workloads evicted from " + from, Every: workloadPoll, Run: d.Session.WithAPI(func(ctx context.Context, client *kube.Client) error {
		now, err := poll.Lagging(ctx, client)
		if err != nil || len(now) == 0 {
			return err
		}
		if ctx.Err() == nil || lags == nil { // the deadline may have hidden the causes
			lags = now
		}
		if hopeless = watch.Hopeless(now, time.Now()); hopeless {
			return phase.Final(errors.New(describe(now, "; ")))
		}
		return errors.New(describe(now, "; "))
	})})
	if err == nil || len(lags) == 0 || ctx.Err() != nil {
		return err
	}
	e := &WorkloadsError{What: "workloads evicted from " + from + " cannot become as ready as before", Why: describe(lags, "\n     "), Run: lags[0].Describe()}
	if !hopeless {
		e.What = fmt.Sprintf("workloads evicted from %s are not as ready as before after %s (--workload-timeout)", from, timeout)
	}
	return e
}

func describe(lags []workload.Lag, separator string) string {
	lines := make([]string, len(lags))
	for i, l := range lags {
		lines[i] = l.String()
	}
	return strings.Join(lines, separator)
}

func (d *Drainer) forget(ctx context.Context, names ...string) error {
	for _, name := range names {
		client, err := d.Session.AnyAPI(ctx)
		if err != nil {
			return err
		}
		patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:null}}}`, Evicted)
		if _, err := client.CoreV1().Nodes().Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
			return err
		}
	}
	return nil
}
