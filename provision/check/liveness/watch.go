package liveness

import (
	"context"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
)

const (
	// ProbeInterval is the pause between two rounds of probes.
	ProbeInterval = 2 * time.Second
	// FlappingQuorumTimeout is how long a probe waits for an unstable quorum.
	FlappingQuorumTimeout = 15 * time.Second
)

// ConfirmDead passes once the lost hosts have shown no sign of life for quorum.MinDead. Their
// ports must not answer this machine or any cluster host, etcd must not see them, and
// their Node leases must not be renewed. Hosts are probed in parallel, and any sign of
// life fails the phase at once. noQuorum returns the error for a cluster without quorum.
func ConfirmDead(s *session.Session, dead []inventory.Host, noQuorum func(quorum.Verdict) error) phase.Phase {
	search := &livenessProbe{Session: s, lost: dead, withoutQuorum: noQuorum, renewed: map[string]time.Time{}}
	p := phase.Phase{
		Name: "dead",
		Gate: []phase.Check{{
			Name: strings.Join(inventory.HostNames(search.lost), ", ") + " to stay unreachable",
			Run:  search.probeOnce, Every: ProbeInterval,
		}},
		GateTimeout: quorum.MinDead + etcd.PreGateBudget,
	}
	if len(dead) == 1 {
		p.Host = dead[0].Name
	}
	return p
}

// StillDead probes dead hosts again directly before a change. They may have come back during the steps since
// ConfirmDead. others says that the command has named more than one host.
func StillDead(s *session.Session, dead []inventory.Host, others bool) phase.Check {
	return phase.Check{Name: "the host to still be unreachable", Run: func(ctx context.Context) error {
		for i, seen := range SignsOfLifeOfEach(ctx, s, dead) {
			if len(seen) > 0 {
				return phase.Final(&AliveError{Host: dead[i].Name, Seen: seen, Begun: true, Others: others})
			}
		}
		return ctx.Err() // a probe that was cut short proves nothing
	}}
}

// livenessProbe repeatedly probes lost hosts for signs of life.
type livenessProbe struct {
	*session.Session
	lost          []inventory.Host
	withoutQuorum func(quorum.Verdict) error
	since         time.Time            // start of the silence; zero until one round has completed
	renewed       map[string]time.Time // first observed renew time of each Node lease
	quorumLostAt  time.Time            // when the other members lost quorum; zero while they have it
}

// probeOnce runs one round of probes. It returns a final error if any host is alive.
func (s *livenessProbe) probeOnce(ctx context.Context) error {
	now := time.Now()
	seen, err := s.signsOfLife(ctx)
	if err != nil {
		return err
	}
	if err := s.alive(seen); err != nil {
		return phase.Final(err)
	}
	if s.since.IsZero() {
		s.since = now
	}
	if s.Planning() { // a plan probes only once
		for _, ih := range s.lost {
			phase.Tell(ctx, fmt.Sprintf("%s is unreachable now; it must stay unreachable for %s before anything is changed", ih.Name, quorum.MinDead))
		}
		return nil
	}
	if unseen := time.Since(s.since); unseen < quorum.MinDead {
		return fmt.Errorf("unreachable for %s of the required %s", unseen.Round(time.Second), quorum.MinDead)
	}
	for _, ih := range s.lost {
		phase.Tell(ctx, fmt.Sprintf("%s was unreachable for %s from this machine, from %s and from etcd, and its Node lease was not renewed",
			ih.Name, quorum.MinDead, strings.Join(inventory.HostNames(s.Connected(s.Cluster.Spec.Hosts)), ", ")))
	}
	return nil
}

// alive returns an *AliveError for each host with signs of life.
func (s *livenessProbe) alive(seen map[string][]string) error {
	var all []error
	for _, ih := range s.lost {
		if len(seen[ih.Name]) > 0 {
			all = append(all, &AliveError{Host: ih.Name, Seen: seen[ih.Name], Others: len(s.lost) > 1})
		}
	}
	return phase.Join(all...)
}

// signsOfLife returns the signs of life by host name. An error means that probing failed.
func (s *livenessProbe) signsOfLife(ctx context.Context) (map[string][]string, error) {
	seen := SignsOfLifeOfEach(ctx, s.Session, s.lost)
	v := s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
	if err := s.requireQuorum(v); err != nil {
		return nil, err
	}
	client, err := s.AnyAPI(ctx)
	if err != nil {
		return nil, err
	}
	byName := map[string][]string{}
	for i, ih := range s.lost {
		if m, ok := v.Find(0, layout.PeerURL(ih)); ok && (m.Healthy || m.State == quorum.MemberHung || m.State == quorum.MemberForeign) {
			seen[i] = append(seen[i], fmt.Sprintf("etcd: its member %s is %s", m.ID, m.State))
		}
		moved, err := s.leaseRenewal(ctx, client, ih.Name)
		if err != nil {
			return nil, err
		}
		byName[ih.Name] = append(seen[i], moved...)
	}
	return byName, ctx.Err()
}

// requireQuorum fails while the other members have no quorum. If that persists, another master
// was lost and the error is final.
func (s *livenessProbe) requireQuorum(v quorum.Verdict) error {
	if v.State.HasQuorum() {
		s.quorumLostAt = time.Time{}
		return nil
	}
	if s.quorumLostAt.IsZero() {
		s.quorumLostAt = time.Now()
	}
	err := s.withoutQuorum(v)
	if time.Since(s.quorumLostAt) < FlappingQuorumTimeout {
		return err
	}
	return phase.Final(err)
}

// leaseRenewal returns a sign of life if the Node lease was renewed since the first round.
func (s *livenessProbe) leaseRenewal(ctx context.Context, client *kube.Client, name string) ([]string, error) {
	lease, err := client.CoordinationV1().Leases(kube.NodeLeases).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, err
	case lease.Spec.RenewTime == nil:
		return nil, nil
	}
	if before, looked := s.renewed[name]; !looked {
		s.renewed[name] = lease.Spec.RenewTime.Time
	} else if !lease.Spec.RenewTime.Time.Equal(before) {
		return []string{"the API: its kubelet has renewed its Node's lease, at " + lease.Spec.RenewTime.UTC().Format(time.TimeOnly)}, nil
	}
	return nil, nil
}
