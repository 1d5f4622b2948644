package controlplane

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// proofs returns the checks that the host must pass before the next one stops.
func (t *activeTurn) proofs() []phase.Check {
	if !t.isMaster() {
		return slices.Concat(t.TookEffect, t.Proofs)
	}
	verb := t.Verb
	if verb == "" {
		verb = t.Name
	}
	if t.StaysDown {
		others := quorum.Want{What: "without " + t.Host.Name, AllHealthy: true, Missing: []string{layout.PeerURL(t.Host)}}
		return append([]phase.Check{gate.QuorumWith(t.s, others), gate.LeadersRenewedWithin(t.s, timing.LeaseRenewalWindow)}, t.Proofs...)
	}
	changed := func() bool { return t.changed }
	inDoubt := func() bool { return t.changed || t.AlwaysProves }
	checks := append(slices.Clone(t.TookEffect), t.quorum(verb+" "+t.Host.Name), t.serves(t.Host))
	if t.restarts() {
		checks = append(checks, onlyIf(changed, gate.ComponentsHealthy(t.s, t.Host)), onlyIf(changed, t.runsAsWritten()))
	}
	if t.restarts() && !t.NoClients {
		checks = append(checks, onlyIf(inDoubt, gate.LeadersRenewedWithin(t.s, timing.LeaseRenewalWindow)))
	}
	checks = append(checks, t.Proofs...)
	if t.s.ExternalBalancer() && !t.NoClients { // it may take longer than ours to use the master again
		checks = append(checks, onlyIf(inDoubt, endpoint.ExternalBalancerWorks(t.s)))
	}
	return checks
}

// onlyIf returns a check that passes unless it is wanted when its time comes.
func onlyIf(wanted func() bool, c phase.Check) phase.Check {
	run := c.Run
	c.Run = func(ctx context.Context) error {
		if !wanted() {
			return nil
		}
		return run(ctx)
	}
	return c
}

// quorum requires every master that is not lost to be a healthy voter.
func (t *activeTurn) quorum(title string) phase.Check {
	want := quorum.Want{What: title, AllHealthy: true, NoSpace: t.NoSpace, Missing: t.missing()}
	return gate.QuorumWith(t.s, want, t.s.Cluster.ControlPlanes()...)
}

func (t *activeTurn) serves(ih inventory.Host) phase.Check {
	if t.NoSpace {
		return gate.APIReady(t.s, ih)
	}
	return gate.ComponentsRunning(t.s, ih)
}

// replacementPatience is how long a kubelet may take to replace a process that outlived the restart.
const replacementPatience = 25 * time.Second

// runsAsWritten compares the processes' flags and images, and the served certificate, with the
// manifests. The components are healthy by now, so a difference that lasts will stay.
func (t *activeTurn) runsAsWritten() phase.Check {
	var except []string
	if t.keepsEtcd() {
		except = []string{"etcd"}
	}
	var since time.Time
	return phase.Check{Name: t.Host.Name + " to run what its manifests say", Run: func(ctx context.Context) error {
		h := t.s.On(t.Host.Name)
		m, err := staticpod.Read(ctx, h, t.Host)
		if err != nil {
			return err
		}
		differences, err := m.AllDifferences(ctx, h, except...)
		if err != nil || len(differences) == 0 {
			since = time.Time{}
			return err
		}
		if since.IsZero() {
			since = time.Now()
		}
		err = fmt.Errorf("%s: %s", t.Host.Name, strings.Join(differences, "; "))
		if time.Since(since) < replacementPatience {
			return err
		}
		return phase.Final(fmt.Errorf("%w\nwhy: the kubelet does not start the component from its manifest; another file may define the same pod, or staticPodPath may name another directory"+
			"\nrun: on %s, see `ls /etc/kubernetes/manifests` and `journalctl -u kubelet.service`; then run ha-install upgrade INVENTORY", err, t.Host.Name))
	}}
}

// NoStrayManifests checks that no master has a second file for one of its components, such as
// kube-apiserver.yaml.bak. After a restart, the kubelet might run that file.
func NoStrayManifests(s *session.Session) phase.Check {
	return phase.Check{Name: "the masters' manifests", Run: func(ctx context.Context) error {
		return refuseStrays(ctx, s, s.Cluster.ControlPlanes()...)
	}}
}

func refuseStrays(ctx context.Context, s *session.Session, masters ...inventory.Host) error {
	return s.Each(ctx, masters, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		m, err := staticpod.Read(ctx, h, ih)
		if err != nil || len(m.Strays) == 0 {
			return err
		}
		return phase.Final(&failure.ConflictError{
			What: ih.Name + ": a second manifest defines a control plane component: " + strings.Join(m.Strays, ", "),
			Why:  "the kubelet reads every file of that directory, whatever its ending, and may run the copy after a restart",
			Run: "on " + ih.Name + ": " + shell.Quote(slices.Concat([]string{"sudo", "mv", "--backup=numbered"}, m.Strays, []string{"/etc/kubernetes/"})) +
				"; do one master at a time, as the kubelet may restart that component; then the same command again",
		})
	})
}
