// Package decay finds out whether running nodes could start a pod, and repairs those that could not. It
// compares each with the live part of its declaration, and reads its kubelet's failures to make a sandbox.
package decay

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Finding is what is wrong with one node.
type Finding struct {
	Gaps    []declared.LiveGap
	Failure *Failure // nil if the kubelet has none that counts
}

// Any reports whether something is wrong.
func (f Finding) Any() bool { return len(f.Gaps) > 0 || f.Failure != nil }

// Reading is all that Find needs of a healthy cluster, so that its caller can ask for it beside other things.
type Reading struct {
	Nodes   []corev1.Node
	Pending []corev1.Pod
	Hosts   map[string]declared.Live // the nodes to judge
}

// ReadPending lists the pods for a Reading. The API server answers that from its cache, unlike a list of events.
func ReadPending(ctx context.Context, client *kube.Client) ([]corev1.Pod, error) {
	const onNodes = "spec.nodeName!=,status.phase=" + string(corev1.PodPending) // thousands may wait for a Node
	list, err := client.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: onNodes})
	if err != nil {
		return nil, err
	}
	return list.Items, nil
}

// ReadHosts asks the named nodes.
func ReadHosts(ctx context.Context, s *session.Session, names ...string) (map[string]declared.Live, error) {
	hosts := slices.DeleteFunc(s.Cluster.Nodes(), func(ih inventory.Host) bool { return !slices.Contains(names, ih.Name) })
	return session.Gather(ctx, s, hosts, func(ctx context.Context, _ inventory.Host, h host.Host) (declared.Live, error) {
		return declared.ReadLive(ctx, h, s.Cluster)
	})
}

// read makes a Reading of the named nodes, without the pending pods.
func read(ctx context.Context, s *session.Session, client *kube.Client, names ...string) (r Reading, _ error) {
	err := together(func() (err error) {
		r.Hosts, err = ReadHosts(ctx, s, names...)
		return err
	}, func() error {
		list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
		if err == nil {
			r.Nodes = list.Items
		}
		return err
	})
	return r, err
}

func together(calls ...func() error) error {
	return parallel.Each(parallel.All, calls, func(call func() error) error { return call() })
}

// Examine is Find for one node, from a reading of its own.
func Examine(ctx context.Context, s *session.Session, client *kube.Client, name string) (Finding, error) {
	r, err := read(ctx, s, client, name)
	if err != nil {
		return Finding{}, err
	}
	if r.Pending, err = ReadPending(ctx, client); err != nil {
		return Finding{}, err
	}
	found, err := Find(ctx, s, client, r)
	return found[name], err
}

// confirmAfter outlasts the moments in which a daemon replaces a rule, or learns of a Node.
const confirmAfter = 300 * time.Millisecond

// Find returns the findings by node. It asks nothing unless the reading gives a reason, and reports a gap only
// if a second reading has it too. It leaves a Node that is not ready to other checks.
func Find(ctx context.Context, s *session.Session, client *kube.Client, r Reading) (map[string]Finding, error) {
	var gaps map[string][]declared.LiveGap
	var failures map[string]*Failure
	err := together(func() (err error) {
		gaps, err = confirmedGaps(ctx, s, client, r)
		return err
	}, func() (err error) {
		failures, err = findFailures(ctx, s.Cluster, client, r)
		return err
	})
	found := map[string]Finding{}
	for name := range r.Hosts {
		f := Finding{Gaps: gaps[name], Failure: failures[name]}
		if f.Failure != nil && f.Failure.isFull() && len(f.Gaps) == 0 { // all its addresses are in use, which is no fault
			f.Failure = nil
		}
		if f.Any() {
			found[name] = f
		}
	}
	return found, err
}

func confirmedGaps(ctx context.Context, s *session.Session, client *kube.Client, r Reading) (map[string][]declared.LiveGap, error) {
	first, err := findGaps(ctx, s.Cluster, client, r, settled)
	if len(first) == 0 || err != nil {
		return nil, err
	}
	phase.Pause(ctx, confirmAfter) // the reading reports an ended context
	if r, err = read(ctx, s, client, slices.Collect(maps.Keys(first))...); err != nil {
		return nil, err
	}
	second, err := findGaps(ctx, s.Cluster, client, r, settled)
	for name, gaps := range second {
		second[name] = alsoIn(gaps, first[name])
	}
	return second, err
}

// alsoIn returns the gaps whose items the others lack too.
func alsoIn(gaps, others []declared.LiveGap) []declared.LiveGap {
	return slices.DeleteFunc(slices.Clone(gaps), func(g declared.LiveGap) bool {
		return !slices.ContainsFunc(others, func(other declared.LiveGap) bool { return other.Name == g.Name })
	})
}

// findGaps first takes all owners for running, and asks the API only about those whose items are then missing.
func findGaps(ctx context.Context, c *inventory.Cluster, client *kube.Client, r Reading, counts ownerCounts) (map[string][]declared.LiveGap, error) {
	suspects := r.gaps(c, nil, counts)
	if len(suspects) == 0 {
		return nil, nil
	}
	known, err := readOwners(ctx, c, client, slices.Concat(slices.Collect(maps.Values(suspects))...))
	if err != nil {
		return nil, err
	}
	return r.gaps(c, known, counts), nil
}

func (r Reading) gaps(c *inventory.Cluster, known owners, counts ownerCounts) map[string][]declared.LiveGap {
	all := map[string][]declared.LiveGap{}
	v := newView(c, r.Nodes, known)
	for i := range r.Nodes {
		n := &r.Nodes[i]
		live, asked := r.Hosts[n.Name]
		if !asked || !isUp(n) {
			continue
		}
		if gaps := live.Gaps(c, v.wanted(n, live, counts)); len(gaps) > 0 {
			slices.SortStableFunc(gaps, func(a, b declared.LiveGap) int { return cmp.Compare(a.Cure, b.Cure) })
			all[n.Name] = gaps
		}
	}
	return all
}

// isUp includes a Node that lacks only its network's configuration, which may be the gap.
func isUp(n *corev1.Node) bool {
	return n.DeletionTimestamp == nil && (kube.NodeState(n) == "Ready" || kube.LacksNetwork(n))
}
