package podnetwork

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/clusterdns"
	"github.com/ha-install/ha-install/provision/internal/netplugin"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/netpolicy"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
)

const verifyPodsTimeout = 3 * time.Minute

// VerifyPods proves on every run that names resolve on each node, that nodes
// reach each other's pods, and that the firewall runs. It changes nothing.
func VerifyPods(s *session.Session) phase.Phase {
	return phase.Phase{Name: "verify-pods", Gate: []phase.Check{podsCheck(s, s.Cluster.Spec.Network.DualStack())}, GateTimeout: verifyPodsTimeout}
}

// FirstFamilyWorks is the check of VerifyPods while only some pods have IPv6.
func FirstFamilyWorks(s *session.Session) phase.Check { return podsCheck(s, false) }

func podsCheck(s *session.Session, bothFamilies bool) phase.Check {
	return withLikelyCauses(s, phase.Check{
		Name: "DNS and the pod network on every node", Every: podsPoll,
		Run: func(ctx context.Context) error { return podsWork(ctx, s, bothFamilies) },
	})
}

func podsWork(ctx context.Context, s *session.Session, bothFamilies bool) error {
	client, err := s.AnyAPI(ctx)
	if err != nil {
		return err
	}
	if waiting, err := userNetworkMissing(ctx, s, client); waiting || err != nil {
		return err // the data-path phase tells the user what to do
	}
	if plugin := netplugin.Of(s.Cluster); plugin.Traits().Release != "" { // its pods work on when its agent is down
		if err := plugin.SetUp(ctx, client, inventory.HostNames(s.Remaining(s.Cluster.Nodes()))); err != nil {
			return err
		}
	}
	for _, name := range []string{clusterdns.DaemonSet, netpolicy.Name} {
		if err := client.DaemonsReady(ctx, name, inventory.HostNames(s.Remaining(s.Cluster.Nodes()))); err != nil {
			return err
		}
	}
	servers, err := clusterdns.Find(ctx, client)
	if servers == nil {
		return err
	}
	if problems := surveyDNS(ctx, s, servers, bothFamilies).Problems(); len(problems) > 0 {
		return errors.Join(ctx.Err(), errors.New(strings.Join(problems, "; ")))
	}
	return nil
}

// userNetworkMissing reports whether pods cannot start until the user installs a pod network.
func userNetworkMissing(ctx context.Context, s *session.Session, client *kube.Client) (bool, error) {
	if s.Cluster.Spec.Network.CNI.Plugin != inventory.CNINone {
		return false, nil
	}
	waiting, err := client.NodesWithoutNetwork(ctx)
	return len(waiting) > 0, err
}
