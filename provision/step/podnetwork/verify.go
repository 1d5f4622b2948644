package podnetwork

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/run/session"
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
		Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error { return podsWork(ctx, s, client, bothFamilies) }),
	})
}

func podsWork(ctx context.Context, s *session.Session, client *kube.Client, bothFamilies bool) error {
	if waiting, err := userNetworkMissing(ctx, s, client); waiting || err != nil {
		return err // the data-path phase tells the user what to do
	}
	if plugin := netplugin.Of(s.Cluster); plugin.Traits().Release != "" { // its pods work on when its agent is down
		if err := plugin.SetUp(ctx, client, inventory.HostNames(s.Remaining(s.Cluster.Nodes()))); err != nil {
			return err
		}
	}
	nodes := inventory.HostNames(s.Remaining(s.Cluster.Nodes()))
	var proxies, firewalls error
	var asked sync.WaitGroup
	asked.Go(func() { proxies = proxiesRun(ctx, client, nodes) })
	asked.Go(func() { firewalls = client.DaemonsReady(ctx, netpolicy.Name, nodes) })
	err := client.DaemonsReady(ctx, clusterdns.DaemonSet, nodes)
	if asked.Wait(); cmp.Or(proxies, err, firewalls) != nil {
		return cmp.Or(proxies, err, firewalls)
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

// ProxyLabels select the pods of kube-proxy.
func ProxyLabels() labels.Set { return labels.Set{"k8s-app": kube.KubeProxy} }

// proxiesRun asks kube-proxy itself, because lookups pass through the rules that a dead one has left. A
// cluster may have it on some nodes only, or on none.
func proxiesRun(ctx context.Context, client *kube.Client, nodes []string) error {
	pods, err := client.PodsByNode(ctx, ProxyLabels())
	for _, name := range nodes {
		if p := pods[name]; p != nil && kube.PodTrouble(p) != "" {
			return fmt.Errorf("kube-proxy is not ready on %s (%s)", name, kube.PodTrouble(p))
		}
	}
	return err
}

// userNetworkMissing reports whether pods cannot start until the user installs a pod network.
func userNetworkMissing(ctx context.Context, s *session.Session, client *kube.Client) (bool, error) {
	if s.Cluster.Spec.Network.CNI.Plugin != inventory.CNINone {
		return false, nil
	}
	waiting, err := client.NodesWithoutNetwork(ctx)
	return len(waiting) > 0, err
}
