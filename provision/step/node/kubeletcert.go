package node

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// The cluster's CA signs the certificates that kubelets serve, so that
// clients such as metrics-server can verify them.
//
// A kubelet without a certificate makes itself a key and a self-signed one. We replace only that
// certificate: the key stays on the host, one rename does it, and the kubelet reloads it without a
// restart. serverTLSBootstrap would need a controller that approves each renewal, and no timer
// reaches the workers, so the certificate lasts as long as the CA. It is valid only for serving, and only as that host.

// ServingCertRule says which certificates to sign. One that somebody else has signed is never touched, and one of ours
// that ends before the CA is always signed again.
type ServingCertRule struct {
	Within time.Duration // those that expire within this time
	// SelfSigned selects every certificate that the kubelet has made, too.
	SelfSigned bool
}

func (r ServingCertRule) selects(c *x509.Certificate, ours bool, now time.Time) bool {
	selfSigned := strings.Contains(c.Issuer.CommonName, "-ca@") // the kubelet's throwaway CA is HOST-ca@TIME
	return selfSigned && r.SelfSigned || (selfSigned || ours) && c.NotAfter.Before(now.Add(r.Within))
}

// ServingCertStage signs the nodes' certificates. It needs k.Secrets.
func ServingCertStage(k *Kit, nodes []inventory.Host, rule ServingCertRule) phase.Stage {
	return phase.InParallel(nodes, func(ih inventory.Host) phase.Phase { return sign(k, ih, rule) })
}

// NotAdopted returns the nodes that ha-install has set up.
func NotAdopted(k *Kit) []inventory.Host {
	return slices.DeleteFunc(k.Cluster.Nodes(), func(ih inventory.Host) bool { return k.Facts[ih.Name].Adopted })
}

// ServingAddresses returns those that a node's certificate must have. The API servers call the Node's first address.
func ServingAddresses(ih inventory.Host) []netip.Addr {
	all, first := ih.IPs(), kubeletflags.NodeAddress(ih)
	if first.IsValid() && !first.IsUnspecified() && !slices.Contains(all, first) {
		all = append(all, first)
	}
	return all
}

// lacksOwnAddress reports whether a host's kubeletArgs give its Node an address that its certificate does not have.
func lacksOwnAddress(c *x509.Certificate, ih inventory.Host) bool {
	own := ServingAddresses(ih)[len(ih.IPs()):]
	return len(own) > 0 && c.VerifyHostname(own[0].String()) != nil
}

func sign(k *Kit, ih inventory.Host, rule ServingCertRule) phase.Phase {
	var old *x509.Certificate
	change := phase.Change{Kind: phase.ChangeCertificate, Name: certs.KubeletServer, Text: "signed with the cluster's CA", Withheld: phase.WithheldGenerated}
	done := func(ctx context.Context) (_ bool, err error) {
		old, err = read(ctx, k.On(ih.Name))
		if errors.Is(err, errDamaged) {
			return false, nil
		}
		if old == nil {
			return true, err
		}
		ours := k.Secrets.CA.SignedNode(old)
		due := k.Secrets.CA.OutlastsNode(old) || ours && lacksOwnAddress(old, ih) || rule.selects(old, ours, time.Now())
		return !due, nil
	}
	return phase.Phase{
		Name: "serving-certificate", Host: ih.Name, Done: done,
		Do: func(ctx context.Context) error {
			if old == nil {
				return replacePair(ctx, k, ih)
			}
			signed, err := k.Secrets.CA.NodeCertificate(time.Now(), ih.Name, ServingAddresses(ih), old.PublicKey)
			if err == nil {
				_, err = k.On(ih.Name).Upload(ctx, host.File{Path: certs.KubeletServer, Mode: 0o644, Content: signed})
			}
			return err
		},
		Explain: phase.Explains(change),
		After:   []string{"init", "join"},
		Foresee: func(ctx context.Context, pending []string) (phase.State, []phase.Change, error) {
			settings := k.Cluster.Spec.Kubeadm.KubeletConfiguration
			starts := slices.Contains(pending, ih.Name+": init") || slices.Contains(pending, ih.Name+": join")
			finished, err := settings["serverTLSBootstrap"] == true || settings["tlsCertFile"] != nil, error(nil)
			if !starts {
				finished, err = done(ctx)
			}
			if finished {
				return phase.AlreadyDone, nil, err
			}
			return phase.ToChange, []phase.Change{change}, err
		},
	}
}

// replacePair is for a damaged certificate, which no longer tells the public key. The key comes first, so that a
// killed run leaves the damage for the next one to find.
func replacePair(ctx context.Context, k *Kit, ih inventory.Host) error {
	signed, private, err := k.Secrets.CA.NewNodePair(time.Now(), ih.Name, ServingAddresses(ih))
	if err != nil {
		return err
	}
	if _, err := k.On(ih.Name).Upload(ctx, host.File{Path: certs.KubeletServerKey, Mode: 0o600, Content: private}); err != nil {
		return err
	}
	_, err = k.On(ih.Name).Upload(ctx, host.File{Path: certs.KubeletServer, Mode: 0o644, Content: signed})
	return err
}

var errDamaged = errors.New("it is damaged")

// read returns nil if the kubelet has no such file, because it is configured with another.
func read(ctx context.Context, h host.Reader) (*x509.Certificate, error) {
	data, err := system.ReadOptional(ctx, h, certs.KubeletServer)
	if data == nil {
		return nil, err
	}
	chain, err := certutil.ParseCertsPEM(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", certs.KubeletServer, errDamaged, err)
	}
	return chain[0], nil
}
