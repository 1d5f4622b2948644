package inputs

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

// Software returns what to install on the session's hosts, or nil if it is preinstalled.
// It downloads what the cache lacks.
func Software(ctx context.Context, s *session.Session) (*bundle.Bundle, error) {
	if s.Cluster.Spec.Software.Source == inventory.SourceUpstream {
		return fetch(ctx, s, false)
	}
	return BundleForHosts(ctx, s)
}

// BundleForHosts is OpenBundle, narrowed to the architecture of the first node that answers.
func BundleForHosts(ctx context.Context, s *session.Session) (*bundle.Bundle, error) {
	b, err := OpenBundle(s)
	if b == nil || len(b.Manifest().Architectures()) == 1 {
		return b, err
	}
	arch, err := architecturesOf(ctx, s, append(s.Connected(s.Cluster.Nodes()), s.Cluster.Spec.Hosts...)[:1])
	if err != nil {
		b.Close()
		return nil, err
	}
	b.Narrow(arch[0])
	return b, nil
}

// ProbeImage returns the image for test pods that every node has. It downloads nothing.
func ProbeImage(s *session.Session) (string, error) {
	if s.Cluster.Spec.Software.Source == inventory.SourceUpstream {
		return upstream.ProbeImage, nil
	}
	b, err := OpenBundle(s)
	if b == nil {
		return "", cmp.Or(err, errors.New("the software is not from a bundle"))
	}
	defer b.Close() // it was only read
	if image, found := b.Probe(); found {
		return image, nil
	}
	return "", errors.New(`no image with purpose "probe" is in the bundle`)
}

// OpenBundle opens the inventory's bundle and checks its Kubernetes version. It returns
// nil, nil when the inventory names none.
func OpenBundle(s *session.Session) (*bundle.Bundle, error) {
	spec := s.Cluster.Spec
	if spec.Software.Source != inventory.SourceBundle {
		return nil, nil
	}
	b, err := bundle.Open(s.Path(spec.Software.Bundle))
	if err != nil {
		return nil, err
	}
	if v := b.Manifest().KubernetesVersion; v != spec.Kubernetes.Version {
		b.Close()
		return nil, fmt.Errorf("the bundle %s holds Kubernetes %s, but the inventory wants %s", spec.Software.Bundle, v, spec.Kubernetes.Version)
	}
	if cni := spec.Network.CNI; cni.Plugin == inventory.CNIFlannel && cni.NetworkPolicy == inventory.NetworkPolicyEnforce && netpolicy.Image(cni, b.WorkerImages()) == "" {
		b.Close()
		return nil, inventory.Join(s.Cluster.Issue("spec.network.cni.networkPolicy", "the bundle has no kube-router image to enforce policies", "make a new one: ha-install bundle create"))
	}
	return b, nil
}
