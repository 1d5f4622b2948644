package decay

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/kube/workload"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
)

const (
	// restartAfter is longer than healthy pods take to start.
	restartAfter = 20 * time.Second
	// giveUpAfter follows a restart. It covers an agent of Cilium, which is the slowest.
	giveUpAfter = time.Minute
)

// RestartingOnce is for the check that pods reach each other and their Services, which can fail for reasons
// that no declaration lists. If it keeps failing, our pods on the nodes in question restart once. If that does not
// help, the wait ends.
func RestartingOnce(s *session.Session, c phase.Check) phase.Check {
	run := c.Run
	var due time.Time
	var restarted bool
	c.Run = func(ctx context.Context) error {
		err := run(ctx)
		switch {
		case err == nil || phase.Ahead(ctx):
		case due.IsZero():
			due = time.Now().Add(restartAfter)
		case time.Now().After(due):
			due = time.Now().Add(restartAfter)
			pods, _ := session.FromAPI(s, func(ctx context.Context, client *kube.Client) ([]*corev1.Pod, error) {
				return suspectPods(ctx, s, client)
			})(ctx) // it is tried again, and err says more
			switch {
			case len(pods) == 0: // the check waits for something else, such as an image
			case restarted:
				return phase.Final(fmt.Errorf("%w\n  a restart of our pods there did not help", err))
			case phase.Nudge(ctx, func(ctx context.Context) error { return restartAll(ctx, s, pods) }) == nil:
				restarted, due = true, time.Now().Add(giveUpAfter)
			}
		}
		return err
	}
	return c
}

func restartAll(ctx context.Context, s *session.Session, pods []*corev1.Pod) error {
	client, err := s.AnyAPI(ctx)
	if err != nil {
		return err
	}
	for _, p := range pods {
		if err := deletePod(ctx, client, p); err != nil {
			return err
		}
		phase.Tell(ctx, fmt.Sprintf("%s: restarted %s/%s", p.Spec.NodeName, p.Namespace, p.Name))
	}
	return nil
}

// suspectPods returns our pods that keep crashing, and those that run but may have lost their work.
func suspectPods(ctx context.Context, s *session.Session, client *kube.Client) (all []*corev1.Pod, _ error) {
	var blamed map[declared.Owner][]string
	servers, err := clusterdns.Find(ctx, client)
	if err != nil {
		return nil, err
	}
	if servers != nil {
		blamed = blame(podnetwork.SurveyDNS(ctx, s, servers))
	}
	nodes := inventory.HostNames(s.Remaining(s.Cluster.Nodes()))
	for _, o := range allOwners {
		pods, err := daemonOf(s.Cluster, o).pods(ctx, client, "")
		if err != nil {
			return nil, err
		}
		few := blamed[o][:min(len(blamed[o]), max(2, len(nodes)/3))] // a fault of most nodes is hardly in their pods
		for _, node := range nodes {
			if p := pods[node]; p != nil && (backsOff(p) || workload.Ready(p) && slices.Contains(few, node)) {
				all = append(all, p)
			}
		}
	}
	return all, nil
}

// backsOff finds a pod whose next start may be five minutes away, although its cause may be gone.
func backsOff(p *corev1.Pod) bool { return !workload.Ready(p) && kube.JudgePod(p).Restarts > 1 }

// blame returns the nodes whose daemons could explain the failed lookups. Of two nodes that do not reach each
// other, it takes the one that fails more often, or else both.
func blame(r *clusterdns.Report) map[declared.Owner][]string {
	var pairs [][2]string
	failures, agents, proxies := map[string]int{}, sets.New[string](), sets.New[string]()
	for _, n := range r.Nodes {
		for _, peer := range slices.Concat(n.Unreached(), n.UnreachedOverIPv6()) {
			pairs = append(pairs, [2]string{n.Name, peer})
			failures[n.Name]++
			failures[peer]++
		}
		if n.Err != "" && n.PodErr == "" {
			proxies.Insert(n.Name)
		}
	}
	for _, pair := range pairs {
		for i, name := range pair {
			if failures[name] >= failures[pair[1-i]] {
				agents.Insert(name)
			}
		}
	}
	return map[declared.Owner][]string{declared.Agent: sets.List(agents), declared.Proxy: sets.List(proxies)}
}
