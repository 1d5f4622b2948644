package liveness

import (
	"context"
	"fmt"
	"slices"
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
// life fails the phase at once. The silence that the cluster has already seen counts towards that time.
// noQuorum returns the error for a cluster without quorum.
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
	since         time.Time            // start of our own probes; zero until one round has completed
	watch         []time.Duration      // how long they must last, for each lost host
	renewed       map[string]time.Time // first observed renew time of each Node lease
	quorumLostAt  time.Time            // when the other members lost quorum; zero while they have it
}

// probeOnce runs one round of probes. It returns a final error if any host is alive.
func (s *livenessProbe) probeOnce(ctx context.Context) error {
	now := time.Now()
	seen, err := s.signsOfLife(ctx)
	if alive := s.alive(seen); alive != nil {
		return phase.Final(alive)
	}
	if err != nil {
		return err
	}
	if s.since.IsZero() {
		s.since = time.Now()
		for _, is := range readSilence(ctx, s.Session, s.lost) {
			s.watch = append(s.watch, is.watch())
		}
		return s.afterFirstRound(ctx)
	}
	// Only a round that began after the required time shows that the host has not returned by then.
	if watched, required := now.Sub(s.since), slices.Max(s.watch); watched < required {
		return fmt.Errorf("unreachable for %s of the required %s", watched.Round(time.Second), required.Round(time.Second))
	}
	for i, ih := range s.lost {
		s.Etcd.SilentSince(layout.PeerURL(ih), s.since.Add(s.watch[i]-quorum.MinDead))
		phase.Tell(ctx, fmt.Sprintf("%s was unreachable for %s from this machine, from %s and from etcd, and its Node lease was not renewed%s",
			ih.Name, s.watch[i].Round(time.Second), strings.Join(inventory.HostNames(s.Connected(s.Cluster.Spec.Hosts)), ", "), s.before(i)))
	}
	return nil
}

// afterFirstRound passes only in a plan, which probes once.
func (s *livenessProbe) afterFirstRound(ctx context.Context) error {
	if !s.Planning() {
		return fmt.Errorf("unreachable for 0s of the required %s", slices.Max(s.watch).Round(time.Second))
	}
	for i, ih := range s.lost {
		phase.Tell(ctx, fmt.Sprintf("%s is unreachable now; it must stay unreachable for %s before anything is changed%s",
			ih.Name, s.watch[i].Round(time.Second), s.before(i)))
	}
	return nil
}

// before explains a watch that is shorter than quorum.MinDead.
func (s *livenessProbe) before(lost int) string {
	if s.watch[lost] == quorum.MinDead {
		return ""
	}
	return fmt.Sprintf("; the cluster had already not heard from it for at least %s", (quorum.MinDead - s.watch[lost]).Round(time.Second))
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

// signsOfLife returns the signs of life by host name. An error means that probing was incomplete; what was seen still counts.
func (s *livenessProbe) signsOfLife(ctx context.Context) (map[string][]string, error) {
	seen := map[string][]string{}
	for i, ports := range SignsOfLifeOfEach(ctx, s.Session, s.lost) {
		seen[s.lost[i].Name] = ports
	}
	v := s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
	if err := s.requireQuorum(v); err != nil {
		return seen, err
	}
	client, err := s.AnyAPI(ctx)
	if err != nil {
		return seen, err
	}
	for _, ih := range s.lost {
		if m, ok := v.Find(0, layout.PeerURL(ih)); ok && (m.Healthy || m.State == quorum.MemberHung || m.State == quorum.MemberForeign) {
			seen[ih.Name] = append(seen[ih.Name], fmt.Sprintf("etcd: its member %s is %s", m.ID, m.State))
		}
		moved, err := s.leaseRenewal(ctx, client, ih.Name)
		if err != nil {
			return seen, err
		}
		seen[ih.Name] = append(seen[ih.Name], moved...)
	}
	return seen, ctx.Err()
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
