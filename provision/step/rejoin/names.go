package rejoin

import (
	"context"
	"crypto/sha256"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

const servingCertificate = kubehost.PKIDir + "/apiserver.crt"

// BothEndpoints gives the running API servers the names of both endpoints of a change. An interrupted
// run may not have added the new one yet, and a master joins through that.
func BothEndpoints(k *node.Kit) []phase.Stage {
	former := k.Cluster.Former()
	if former == nil {
		return nil
	}
	running, _ := k.SplitByInService(k.Cluster.ControlPlanes())
	return []phase.Stage{Names(k, running, slices.Concat(kubeadm.EndpointNames(k.Cluster), kubeadm.EndpointNames(former)), nil, func(f host.File) phase.Change {
		return phase.Change{Kind: phase.ChangeCertificate, Name: f.Path, Text: "for both endpoints", Withheld: phase.WithheldSecret}
	})}
}

// UpdateBalancers gives the balancers the masters of k. After an interrupted change of the endpoint, their files
// also bring the new VIP, so it takes that change's own steps. It then needs k.Secrets.
func UpdateBalancers(k *node.Kit) []phase.Stage {
	if e := k.EndpointChange(); e != nil && e.Stage == state.EndpointMoving {
		return append(BothEndpoints(k), balancer.Stages(k)...)
	}
	balancers := slices.DeleteFunc(k.Cluster.Balancers(), func(ih inventory.Host) bool { // a joining master may lack HAProxy
		return ih.Role == inventory.RoleControlPlane && !k.Facts[ih.Name].Balances && !k.Facts[ih.Name].Marker.Established
	})
	return []phase.Stage{balancer.Update(k, balancer.NewcomersLast(balancers, k.Facts))}
}

// Names changes the names of each master's API server, which loads its certificate without a restart.
func Names(k *node.Kit, masters []inventory.Host, add, drop []string, explain func(host.File) phase.Change) phase.Stage {
	return phase.InSequence(masters, func(ih inventory.Host) phase.Phase {
		p := k.FileStep("names", ih, session.Files{Explain: explain, Due: func(ctx context.Context, h host.Host) ([]host.File, error) {
			return Renamed(ctx, k.Cluster, h, k.Secrets.CA, add, drop)
		}})
		p.Gate, p.GateTimeout = []phase.Check{serves(k.Session, ih)}, timing.RestartTimeout
		return p
	})
}

// Renamed returns the API server's certificate if its names must change. It keeps a name that the inventory wants
// for another reason, such as its certSANs.
func Renamed(ctx context.Context, c *inventory.Cluster, h host.Reader, ca *pki.CASet, add, drop []string) ([]host.File, error) {
	wanted, err := repoint.WantedNames(c)
	if err != nil {
		return nil, err
	}
	content, err := h.ReadFile(ctx, servingCertificate)
	if err != nil {
		return nil, err
	}
	content, err = ca.WithNames(content, add, slices.DeleteFunc(slices.Clone(drop), func(name string) bool { return slices.Contains(wanted, name) }))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", servingCertificate, err)
	}
	if content == nil {
		return nil, nil
	}
	return []host.File{{Path: servingCertificate, Mode: 0o644, Content: content}}, nil
}

// serves checks that a master's API server presents the certificate on its disk.
func serves(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "the API server of " + ih.Name + " to load its certificate", Run: func(ctx context.Context) error {
		h := s.On(ih.Name)
		content, err := h.ReadFile(ctx, servingCertificate)
		if err != nil {
			return err
		}
		ca, err := endpoint.ClusterCA(ctx, s)
		if err != nil {
			return err
		}
		served, err := endpoint.ServedFingerprint(ctx, h, net.JoinHostPort(ih.IP().String(), layout.APIPort), ca)
		if block, _ := pem.Decode(content); err == nil && (block == nil || served != fmt.Sprintf("%x", sha256.Sum256(block.Bytes))) {
			return errors.New("it presents another one than " + servingCertificate)
		}
		return err
	}}
}
