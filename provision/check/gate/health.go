package gate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// ComponentsRunning waits for a master's own API server, for its Node to have the control plane
// label, and for the processes of its four components. It needs no mirror pod.
func ComponentsRunning(s *session.Session, ih inventory.Host) phase.Check {
	return whileLoading(s, ih, phase.Check{Name: "the control plane of " + ih.Name, Run: func(ctx context.Context) error {
		_, _, err := runningComponents(ctx, s, ih)
		return err
	}})
}

// ComponentsHealthy extends ComponentsRunning by calling the four pods' health endpoints
// directly. The kubelet's own probes can lag by up to 20 s.
func ComponentsHealthy(s *session.Session, ih inventory.Host) phase.Check {
	return whileLoading(s, ih, phase.Check{Name: "the control plane of " + ih.Name, Run: func(ctx context.Context) error {
		h, m, err := runningComponents(ctx, s, ih)
		if err != nil {
			return err
		}
		return m.Probe(ctx, h)
	}})
}

func runningComponents(ctx context.Context, s *session.Session, ih inventory.Host) (h host.Host, m staticpod.Master, err error) {
	client, err := s.API(ctx, ih)
	if err != nil {
		return nil, m, err
	}
	if err := client.Readyz(ctx); err != nil {
		return nil, m, err
	}
	n, err := client.CoreV1().Nodes().Get(ctx, ih.Name, metav1.GetOptions{})
	if err != nil {
		return nil, m, fmt.Errorf("node %s: %w", ih.Name, err)
	}
	if !kube.IsControlPlane(n) {
		return nil, m, fmt.Errorf("node %s: not marked as control plane", ih.Name)
	}
	h = s.On(ih.Name)
	if m, err = staticpod.Read(ctx, h, ih); err != nil {
		return nil, m, err
	}
	if down := m.Down(); len(down) > 0 {
		err = fmt.Errorf("control plane of %s: %s (not running)", ih.Name, strings.Join(down, ", "))
	}
	return h, m, err
}

// APIReady waits for a master's own API server.
func APIReady(s *session.Session, ih inventory.Host) phase.Check {
	return whileLoading(s, ih, apiReady(s, ih))
}

func apiReady(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "the API server of " + ih.Name, Run: s.WithAPIOf(ih, func(ctx context.Context, client *kube.Client) error {
		return client.Readyz(ctx)
	})}
}

// NodeReady waits for a Node to be Ready. If the user installs the pod network, a Node
// that lacks only the network passes.
func NodeReady(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "node " + ih.Name + " to be ready", Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		if s.Cluster.Spec.Network.CNI.Plugin == inventory.CNINone {
			return client.NodeReadyForNetwork(ctx, ih.Name)
		}
		return client.NodeReady(ctx, ih.Name)
	})}
}

// NodesReady is NodeReady for all nodes, in one request.
func NodesReady(s *session.Session) phase.Check {
	return phase.Check{Name: "every node to be ready", Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		return client.NodesReady(ctx, inventory.HostNames(s.Remaining(s.Cluster.Nodes())), s.Cluster.Spec.Network.CNI.Plugin != inventory.CNINone)
	})}
}

// KubeletHealthy waits for the kubelet's own health endpoint.
func KubeletHealthy(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "the kubelet of " + ih.Name, Run: func(ctx context.Context) error {
		return kube.KubeletHealthz(ctx, s.On(ih.Name))
	}}
}

// UnitActive waits for a systemd unit.
func UnitActive(s *session.Session, ih inventory.Host, unit string) phase.Check {
	return phase.Check{Name: unit + " on " + ih.Name, Run: func(ctx context.Context) error {
		up, err := system.UnitActive(ctx, s.On(ih.Name), unit)
		if err == nil && !up {
			err = fmt.Errorf("%s: %s is not active", ih.Name, unit)
		}
		return err
	}}
}

// EndpointReachableFrom checks that a host reaches the API through the endpoint. A join would hang
// otherwise.
func EndpointReachableFrom(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "the endpoint from " + ih.Name, Run: func(ctx context.Context) error {
		ca, err := endpoint.ClusterCA(ctx, s)
		if err != nil {
			return err
		}
		for began := time.Now(); ; {
			if _, err = endpoint.ServedFingerprint(ctx, s.On(ih.Name), s.Endpoint(), ca); err == nil {
				return nil
			}
			if !s.Cluster.BalancesLocally() {
				return fmt.Errorf("%s does not reach the API through %s: %w%s", ih.Name, s.Endpoint(), err, inactiveBalancers(ctx, s))
			}
			// A local balancer may take seconds to notice an API server that has just started.
			if time.Since(began) > 2*timing.LocalReadyInterval || !phase.Pause(ctx, time.Second) {
				return fmt.Errorf("%s does not reach the API through its own HAProxy at %s: %w\nrun: ha-install status INVENTORY shows what that HAProxy sees", ih.Name, s.Endpoint(), err)
			}
		}
	}}
}

// inactiveBalancers returns an error suffix that names the managed balancers with an inactive
// unit, or "" if there are none.
func inactiveBalancers(ctx context.Context, s *session.Session) string {
	var idle strings.Builder
	for _, ih := range s.Cluster.Balancers() {
		for _, unit := range BalancerUnits {
			if err := UnitActive(s, ih, unit.Name).Run(ctx); err != nil {
				fmt.Fprintf(&idle, "; %v", err)
				break
			}
		}
	}
	return idle.String()
}

// EtcdServes waits until a starting member completes a TLS handshake. etcd opens its ports
// seconds before it serves, which would stall the quorum gate's requests. This check uses
// a short timeout and retries.
func EtcdServes(s *session.Session, ih inventory.Host) phase.Check {
	return whileLoading(s, ih, etcdServes(s, ih))
}

func etcdServes(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "etcd on " + ih.Name + " to start", Run: func(ctx context.Context) error {
		config, err := s.EtcdTLS(ctx, ih)
		if err != nil {
			return err
		}
		config.ServerName = "localhost"
		ctx, cancel := timing.WithTimeout(ctx, etcdHandshakeTimeout, timing.HandshakeTrips)
		defer cancel()
		_, err = endpoint.Handshake(ctx, s.On(ih.Name), layout.LocalEtcd(ih.Family()), config)
		if errors.Is(err, context.DeadlineExceeded) {
			return errors.New("it does not serve clients yet")
		}
		return err
	}}
}

const etcdHandshakeTimeout = 300 * time.Millisecond

// NodeRegistered waits for a host's Node to be there: kubeadm join ends when
// the kubelet has its certificate, some time before it registers.
func NodeRegistered(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "node " + ih.Name + " to register", Run: func(ctx context.Context) error {
		_, err := session.FetchNode(ctx, s, ih.Name)
		return err
	}}
}

// AllBackendsReachable checks that every master reaches every master through the endpoint.
func AllBackendsReachable(s *session.Session) phase.Check {
	return phase.Check{Name: "all masters at the endpoint", Run: func(ctx context.Context) error {
		return s.Each(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
			return endpoint.CheckAllBackendsAnswer(ctx, s, ih)
		})
	}}
}

// PodNetworkReady checks that the pod network runs on every node, so that pods can start.
func PodNetworkReady(s *session.Session) phase.Check {
	return phase.Check{Name: "the pod network on every node", Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		return netplugin.Of(s.Cluster).SetUp(ctx, client, inventory.HostNames(s.Remaining(s.Cluster.Nodes())))
	})}
}

// BalancerUnits are the daemons of a balancer, each with its directory.
var BalancerUnits = []struct{ Name, Dir string }{{"haproxy", "/etc/haproxy/"}, {"keepalived", "/etc/keepalived/"}}
