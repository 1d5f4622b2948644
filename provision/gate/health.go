package gate

import (
	"context"
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/endpoint"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/system"
)

// ComponentsRunning waits for a master's own API server, and for its four static pods to run.
func ComponentsRunning(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "the control plane of " + ih.Name, Run: func(ctx context.Context) error {
		client, err := s.API(ctx, ih)
		if err != nil {
			return err
		}
		if err := client.Readyz(ctx); err != nil {
			return err
		}
		return client.ControlPlaneRunning(ctx, ih.Name)
	}}
}

// ComponentsHealthy extends ComponentsRunning by calling the four pods' health endpoints
// directly. The kubelet's own probes can lag by up to 20 s.
func ComponentsHealthy(s *session.Session, ih inventory.Host) phase.Check {
	runs := ComponentsRunning(s, ih)
	return phase.Check{Name: runs.Name, Run: func(ctx context.Context) error {
		if err := runs.Run(ctx); err != nil {
			return err
		}
		client, err := s.API(ctx, ih)
		if err != nil {
			return err
		}
		h, err := s.Host(ih.Name)
		if err != nil {
			return err
		}
		return client.ProbeControlPlane(ctx, ih.Name, h)
	}}
}

// APIReady waits for a master's own API server.
func APIReady(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "the API server of " + ih.Name, Run: func(ctx context.Context) error {
		client, err := s.API(ctx, ih)
		if err != nil {
			return err
		}
		return client.Readyz(ctx)
	}}
}

// NodeReady waits for a Node to be Ready. If the user installs the pod network, a Node
// that lacks only the network passes.
func NodeReady(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "node " + ih.Name + " to be ready", Run: func(ctx context.Context) error {
		client, err := s.AnyAPI(ctx)
		if err != nil {
			return err
		}
		if s.Cluster.Spec.Network.CNI.Plugin == inventory.CNINone {
			return client.NodeReadyForNetwork(ctx, ih.Name)
		}
		return client.NodeReady(ctx, ih.Name)
	}}
}

// NodesReady is NodeReady for all nodes, in one request.
func NodesReady(s *session.Session) phase.Check {
	return phase.Check{Name: "every node to be ready", Run: func(ctx context.Context) error {
		client, err := s.AnyAPI(ctx)
		if err != nil {
			return err
		}
		return client.NodesReady(ctx, inventory.HostNames(s.Remaining(s.Cluster.Nodes())), s.Cluster.Spec.Network.CNI.Plugin != inventory.CNINone)
	}}
}

// KubeletHealthy waits for the kubelet's own health endpoint.
func KubeletHealthy(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "the kubelet of " + ih.Name, Run: func(ctx context.Context) error {
		h, err := s.Host(ih.Name)
		if err != nil {
			return err
		}
		return kube.KubeletHealthz(ctx, h)
	}}
}

// UnitActive waits for a systemd unit.
func UnitActive(s *session.Session, ih inventory.Host, unit string) phase.Check {
	return phase.Check{Name: unit + " on " + ih.Name, Run: func(ctx context.Context) error {
		h, err := s.Host(ih.Name)
		if err != nil {
			return err
		}
		up, err := system.UnitActive(ctx, h, unit)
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
		h, err := s.Host(ih.Name)
		if err != nil {
			return err
		}
		ca, err := endpoint.ClusterCA(ctx, s)
		if err != nil {
			return err
		}
		_, err = endpoint.ServedFingerprint(ctx, h, s.Endpoint(), ca)
		if err != nil {
			return fmt.Errorf("%s does not reach the API through %s: %w%s", ih.Name, s.Endpoint(), err, inactiveBalancers(ctx, s))
		}
		return nil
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
	return phase.Check{Name: "etcd on " + ih.Name + " to start", Run: func(ctx context.Context) error {
		h, err := s.Host(ih.Name)
		if err != nil {
			return err
		}
		config, err := s.EtcdTLS(ctx, ih)
		if err != nil {
			return err
		}
		config.ServerName = "localhost"
		ctx, cancel := context.WithTimeout(ctx, etcdHandshakeTimeout)
		defer cancel()
		_, err = endpoint.Handshake(ctx, h, "127.0.0.1:2379", config)
		return err
	}}
}

const etcdHandshakeTimeout = 300 * time.Millisecond

// NodeRegistered waits for a host's Node to be there: kubeadm join ends when
// the kubelet has its certificate, some time before it registers.
func NodeRegistered(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "node " + ih.Name + " to register", Run: func(ctx context.Context) error {
		client, err := s.AnyAPI(ctx)
		if err != nil {
			return err
		}
		_, err = client.CoreV1().Nodes().Get(ctx, ih.Name, metav1.GetOptions{})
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

// PodNetworkReady checks that flannel runs on every node, so that pods can start.
func PodNetworkReady(s *session.Session) phase.Check {
	return phase.Check{Name: "the pod network on every node", Run: func(ctx context.Context) error {
		client, err := s.AnyAPI(ctx)
		if err != nil {
			return err
		}
		return client.FlannelRuns(ctx, inventory.HostNames(s.Remaining(s.Cluster.Nodes()))...)
	}}
}

// BalancerUnits are the daemons of a balancer, each with its directory.
var BalancerUnits = []struct{ Name, Dir string }{{"haproxy", "/etc/haproxy/"}, {"keepalived", "/etc/keepalived/"}}
