package provision

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/clusterdns"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/netpolicy"
	"github.com/ha-install/ha-install/provision/phase"
)

const (
	// surveyTimeout outlasts one lost SYN, which is sent again after a second.
	surveyTimeout = 2 * time.Second
	podsGate      = 3 * time.Minute
)

// verifyPods proves on every run that names resolve on each node, that nodes
// reach each other's pods, and that the firewall runs. It changes nothing.
func (s *Site) verifyPods() phase.Phase {
	check := s.withLikelyCauses(phase.Check{Name: "DNS and the pod network on every node", Every: podsPoll, Run: s.podsWork})
	return phase.Phase{Name: "verify-pods", Gate: []phase.Check{check}, GateTimeout: podsGate}
}

func (s *Site) podsWork(ctx context.Context) error {
	client, err := s.anyAPI(ctx)
	if err != nil {
		return err
	}
	if waiting, err := s.awaitsOwnNetwork(ctx, client); waiting || err != nil {
		return err // the data-path phase tells the user what to do
	}
	for _, name := range []string{clusterdns.DaemonSet, netpolicy.Name} {
		if err := client.DaemonsReady(ctx, name, namesOf(s.Cluster.Nodes())); err != nil {
			return err
		}
	}
	servers, err := clusterdns.Find(ctx, client)
	if servers == nil {
		return err
	}
	if problems := s.surveyDNS(ctx, servers).Problems(); len(problems) > 0 {
		return errors.Join(ctx.Err(), errors.New(strings.Join(problems, "; ")))
	}
	return nil
}

// awaitsOwnNetwork reports whether pods cannot start until the user installs a pod network.
func (s *Site) awaitsOwnNetwork(ctx context.Context, client *kube.Client) (bool, error) {
	if s.Cluster.Spec.Network.CNI.Plugin != inventory.CNINone {
		return false, nil
	}
	waiting, err := client.NodesWithoutNetwork(ctx)
	return len(waiting) > 0, err
}

// surveyDNS tests DNS from every node.
func (s *Site) surveyDNS(ctx context.Context, servers *clusterdns.Servers) *clusterdns.Report {
	var hosts []clusterdns.Host
	for _, ih := range s.Cluster.Nodes() {
		hosts = append(hosts, clusterdns.Host{Name: ih.Name, Dialer: tunnelFrom{s, ih.Name}})
	}
	ctx, cancel := context.WithTimeout(ctx, s.stretched(surveyTimeout))
	defer cancel()
	return servers.Survey(ctx, hosts, clusterdns.Name(s.Cluster.Spec.Network.DNSDomain))
}

// tunnelFrom finds its host when it dials, so a host that is still connecting delays no other.
type tunnelFrom struct {
	site *Site
	name string
}

func (t tunnelFrom) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	h, err := t.site.host(t.name)
	if err != nil {
		return nil, err
	}
	return h.DialContext(ctx, network, address)
}

// dnsUpgradable fails early if kubeadm could not upgrade CoreDNS or would discard a user's edit.
func (u *upgrade) dnsUpgradable() phase.Check {
	return phase.Check{Name: "CoreDNS to be upgradable", Run: func(ctx context.Context) error {
		if done, err := u.addon(kube.CoreDNS).Done(ctx); done || err != nil {
			return err
		}
		client, err := u.anyAPI(ctx)
		if err != nil {
			return err
		}
		installed, err := clusterdns.ReadInstalled(ctx, client)
		if apierrors.IsNotFound(err) {
			return nil
		}
		if err != nil {
			return err
		}
		if o := installed.Obstacle(u.imageTag(kube.CoreDNS)); o != nil {
			return phase.Final(&ConflictError{What: o.What, Why: o.Why, Run: o.Run})
		}
		return nil
	}}
}
