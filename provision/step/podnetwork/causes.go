package podnetwork

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

const (
	podsPoll = 250 * time.Millisecond
	// diagnoseEvery is longer than healthy pods take to start.
	diagnoseEvery = 20 * time.Second
)

func awaitPods(ctx context.Context, s *session.Session, what string, check func(context.Context) error) error {
	return phase.Wait(ctx, withLikelyCauses(s, phase.Check{Name: what, Every: podsPoll, Run: check}))
}

// withLikelyCauses adds a diagnosis of the nodes to a pod check that keeps failing. It
// also emits a notice, because a wait shows only an error's first line.
func withLikelyCauses(s *session.Session, c phase.Check) phase.Check {
	run := c.Run
	var due time.Time
	var causes, told string
	c.Run = func(ctx context.Context) error {
		err := run(ctx)
		switch {
		case err == nil:
			return nil
		case due.IsZero():
			due = time.Now().Add(diagnoseEvery)
		case time.Now().After(due):
			found := likelyCauses(ctx, s)
			if ctx.Err() != nil {
				break
			}
			causes, due = strings.Join(append([]string{""}, found...), "\n  likely cause: "), time.Now().Add(diagnoseEvery)
			if text := err.Error() + causes; text != told && strings.Contains(text, "\n") {
				told = text
				phase.Tell(ctx, "still waiting for "+c.Name+": "+text)
			}
		}
		return fmt.Errorf("%w%s", err, causes)
	}
	return c
}

// likelyCauses inspects the nodes and CoreDNS, skipping whatever is unreachable.
func likelyCauses(ctx context.Context, s *session.Session) []string {
	found, _ := session.Gather(ctx, s, s.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, h host.Host) ([]string, error) {
		return preflight.PodObstacles(ctx, s.Cluster, ih, h), nil
	})
	causes := slices.Concat(slices.Collect(maps.Values(found))...)
	slices.Sort(causes)
	if servers, _ := session.FromAPI(s, clusterdns.Find)(ctx); servers != nil {
		causes = append(causes, dnsCauses(SurveyDNS(ctx, s, servers), s.Cluster.Spec.Network.CNI)...)
	}
	return causes
}

func dnsCauses(r *clusterdns.Report, cni inventory.CNI) []string {
	packets := "the pod network's packets"
	if port := cni.OverlayPort(); port != 0 {
		packets = fmt.Sprintf("UDP port %d or forwarded packets", port)
	}
	var causes []string
	for _, n := range r.Nodes {
		if strings.Contains(n.PodErr, "plugin/loop") {
			causes = append(causes, fmt.Sprintf("%s: CoreDNS forwards to itself in a loop; fix the node's name servers, then run: kubectl -n kube-system delete pod %s", n.Name, n.Pod))
		}
		if cut := n.Unreached(); len(cut) > 0 {
			causes = append(causes, fmt.Sprintf("something drops %s between %s and %s", packets, n.Name, strings.Join(cut, ", ")))
		}
		if cut := n.UnreachedOverIPv6(); len(cut) > 0 {
			causes = append(causes, fmt.Sprintf("something drops %s between %s and %s over IPv6", packets, n.Name, strings.Join(cut, ", ")))
		}
	}
	return causes
}
