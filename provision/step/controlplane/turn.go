package controlplane

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/comeback"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/reach"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/timing"
)

// Turn takes a master out of service, changes it, and puts it back, without a failed write. Every
// workflow that restarts or blocks a master does so through a Turn, in the order that Order gives:
//
//  1. Check that the others can do without it, that it would start again, and that no stray manifest would replace its own.
//  2. Move etcd's leadership away, and drain it on every balancer.
//  3. Pass the quorum gate, and make the change.
//  4. Prove quorum, healthy components, and that they run as their manifests say.
//  5. Return it to the balancers, and wait until they use it.
//
// If the change fails, a master that is ready returns to the balancers. An only master has nowhere to
// send its clients: with the session's Outage, a backup takes the place of step 2.
type Turn struct {
	Name string // of the phase
	Verb string // precedes the host's name in the titles of quorum tables; default: Name
	Host inventory.Host

	// Done, After, Explain and Foresee are those of phase.Phase.
	Done    func(context.Context) (bool, error)
	After   []string
	Explain func(context.Context) ([]phase.Change, error)
	Foresee func(ctx context.Context, pending []string) (phase.State, []phase.Change, error)

	// Needs are the caller's own prerequisites.
	Needs []phase.Check
	// Prepare does what can be done while the master serves. It may be nil.
	Prepare func(context.Context) error
	// Change is the mutation. If graceful is set, the API server has clients and must send them
	// elsewhere before it exits.
	Change func(ctx context.Context, graceful bool) error
	// TookEffect shows that the change has happened. Until then, other proofs would see the old state.
	TookEffect []phase.Check
	// Proofs are the caller's own. They follow the common ones.
	Proofs []phase.Check
	// Timeout bounds all proofs together, from the last progress; default: timing.RestartTimeout.
	Timeout time.Duration

	Exceptions
}

// Exceptions are the ways in which a Turn may depart from the usual one.
type Exceptions struct {
	// NoClients means that the cluster is new, so the master is not drained.
	NoClients bool
	// Rescue restarts a master whose API server is down at once, even if other API servers are down
	// too. It has no clients to lose. The quorum gate still applies.
	Rescue bool
	// Lost are hosts that are off. If a master is among them, etcd has no member to spare, and Change
	// must leave etcd running.
	Lost []inventory.Host
	// Defragments means that Change blocks the etcd member, and leaves the manifests alone. The member itself
	// must then be healthy too. See BlocksForLong.
	Defragments bool
	// NoSpace means that etcd rejects writes, so no Node or leader can renew its lease.
	NoSpace bool
	// StopsHost means that any daemon may stop, so a balancer gives up the VIP. Host may have any role.
	StopsHost bool
	// StaysDown means that the master does not come back in this turn, so only the others are proven.
	StaysDown bool
	// Successor is the master that takes over etcd's leadership; default: the best follower.
	Successor *inventory.Host
	// AlwaysProves asks for leaders and an external balancer even if the master is done already.
	AlwaysProves bool
	// Reverts puts the former manifests back if a healthy master does not come up with the new ones.
	Reverts *Revert
}

// Phases returns the turn and the master's return to the balancers.
func (t Turn) Phases(k *node.Kit) []phase.Phase { return Turns(k, []Turn{t}) }

// Turns returns several changes of one host, which is proven only after the last. The phases
// of then follow, and precede a master's return to the balancers.
func Turns(k *node.Kit, turns []Turn, then ...phase.Phase) (phases []phase.Phase) {
	var names []string
	for i, t := range turns {
		p := t.in(k.Session).phase()
		if i < len(turns)-1 {
			p.Gate = nil
		}
		phases, names = append(phases, p), append(names, t.Name)
	}
	phases = append(phases, then...)
	if t := turns[0]; t.isMaster() && !t.StaysDown {
		phases = append(phases, balancer.ReadmitAfter(k, t.Host, names...))
	}
	return phases
}

// MayBegin returns the prerequisites, for a phase that prepares the turn, such as a Node's drain.
func (t Turn) MayBegin(s *session.Session) []phase.Check { return t.in(s).needs() }

func (t Turn) isMaster() bool { return t.Host.Role == inventory.RoleControlPlane }

// activeTurn is a Turn in one run.
type activeTurn struct {
	Turn
	s       *session.Session
	changed bool // by this run
	// sheds means that the API server must send its clients away before a defragmentation.
	sheds bool
}

func (t Turn) in(s *session.Session) *activeTurn { return &activeTurn{Turn: t, s: s} }

func (t *activeTurn) phase() phase.Phase {
	p := phase.Phase{
		Name: t.Name, Host: t.Host.Name, Done: t.Done, After: t.After, Explain: t.Explain, Foresee: t.Foresee,
		Needs: t.needs(), Do: t.do, Undo: t.putBack,
		Gate: t.proofs(), GateTimeout: t.timeout(),
	}
	if !t.isMaster() || t.StaysDown {
		return p
	}
	if t.Explain != nil && t.restarts() { // a plan checks no prerequisites
		p.Explain = func(ctx context.Context) ([]phase.Change, error) {
			if err := refuseStrays(ctx, t.s, t.Host); err != nil {
				return nil, err
			}
			return t.Explain(ctx)
		}
	}
	return gate.Watched(t.s, t.Host, p)
}

func (t *activeTurn) timeout() time.Duration { return cmp.Or(t.Timeout, timing.RestartTimeout) }

func (t *activeTurn) restarts() bool { return !t.Defragments }

func (t *activeTurn) releasesVIP() bool { return t.StopsHost && t.s.Cluster.Balances(t.Host) }

// missing returns the peer URLs of the lost masters.
func (t *activeTurn) missing() (urls []string) {
	for _, ih := range t.Lost {
		if ih.Role == inventory.RoleControlPlane {
			urls = append(urls, layout.PeerURL(ih))
		}
	}
	return urls
}

func (t *activeTurn) keepsEtcd() bool { return len(t.missing()) > 0 }

// operation returns what happens to the member, and what the quorum gate asks for beside its safety.
func (t *activeTurn) operation() (quorum.Operation, quorum.Want) {
	op := gate.MemberRestart(t.Host)
	if t.Defragments {
		op.Kind = quorum.OpDefragment
	}
	return op, quorum.Want{AllHealthy: t.Defragments, NoSpace: t.NoSpace}
}

func (t *activeTurn) needs() []phase.Check {
	checks := slices.Clone(t.Needs)
	if t.isMaster() && t.restarts() {
		checks = append(checks, NoStrayManifests(t.s))
	}
	if t.isMaster() && t.restarts() && !t.NoClients && !t.Rescue {
		checks = append(checks, t.comesBack())
	}
	if t.isMaster() && !t.NoClients && !t.Rescue { // a rescue decides in do
		checks = append(checks, t.othersHealthy())
	}
	if t.releasesVIP() {
		checks = append(checks, balancer.StandbyReady(t.s, t.Host, inventory.WithoutHost(t.s.Cluster, t.Host.Name).ControlPlanes()))
	}
	return checks
}

// comesBack asks only for the Secrets. A verb's rehearsal asks for the rest.
func (t *activeTurn) comesBack() phase.Check { return comeback.Check(t.s, t.Host, reach.Secrets) }

// flapPatience is how long another master may be unready. Readiness flaps after a start.
const flapPatience = 15 * time.Second

func (t *activeTurn) othersHealthy() phase.Check {
	serves := func(other inventory.Host) phase.Check {
		c := t.serves(other)
		return phase.Check{Name: c.Name, Run: func(ctx context.Context) error {
			return retry(ctx, flapPatience, c)
		}}
	}
	if !t.keepsEtcd() {
		op, want := t.operation()
		return gate.OtherMastersHealthyDuring(t.s, op, want, serves)
	}
	return phase.Check{Name: "the masters other than " + t.Host.Name + " to serve", Run: func(ctx context.Context) error {
		err := t.quorum("before " + t.Host.Name).Run(ctx)
		for _, other := range t.s.Cluster.ControlPlanes() {
			if err == nil && other.Name != t.Host.Name {
				err = phase.Wait(ctx, t.serves(other))
			}
		}
		return err
	}}
}

// retry repeats a check for a while, and returns its own last error.
func retry(ctx context.Context, patience time.Duration, c phase.Check) error {
	for began := time.Now(); ; {
		err := c.Run(ctx)
		if err == nil || time.Since(began) > patience {
			return err
		}
		phase.Await(ctx, c.Name+": "+err.Error())
		if !phase.Pause(ctx, time.Second) {
			return err
		}
	}
}

func (t *activeTurn) do(ctx context.Context) error {
	former, err := t.rememberFiles(ctx)
	if err != nil {
		return err
	}
	graceful, err := t.takeOut(ctx)
	if err != nil {
		return err
	}
	if err := t.passGate(ctx); err != nil {
		return err
	}
	t.changed = true
	if t.sheds {
		if err := ShutDownAPIServer(ctx, t.s.On(t.Host.Name), t.Host); err != nil {
			return err
		}
	}
	err = t.Change(ctx, graceful)
	if t.isMaster() && t.s.Outage() != nil { // the next run needs this API server
		err = StartKubeletAfterFailure(ctx, t.s.On(t.Host.Name), err)
	}
	if err != nil || former == nil {
		return err
	}
	return t.revertUnlessUp(ctx, former)
}

func (t *activeTurn) passGate(ctx context.Context) error {
	if !t.isMaster() || t.keepsEtcd() {
		return nil
	}
	if t.s.Outage() != nil {
		return t.beginOutage(ctx)
	}
	op, want := t.operation()
	_, err := gate.Allow(ctx, t.s, op, want, etcd.PreGateBudget)
	return err
}

// takeOut prepares the change and moves clients, leadership and the VIP away. It reports whether
// the API server may still have connections.
func (t *activeTurn) takeOut(ctx context.Context) (graceful bool, err error) {
	graceful = t.isMaster() && !t.NoClients && t.s.Outage() == nil && (!t.Rescue || gate.APIReady(t.s, t.Host).Run(ctx) == nil)
	if graceful && t.Rescue {
		needs, cancel := context.WithTimeout(ctx, phase.DefaultGateTimeout)
		defer cancel()
		if err = t.comesBack().Run(needs); err == nil {
			err = t.othersHealthy().Run(needs)
		}
	}
	if err == nil && t.Prepare != nil {
		err = t.Prepare(ctx)
	}
	if err == nil && graceful && t.restarts() {
		t.s.Etcd.PreloadPeers(ctx, t.Host.Name)
	}
	if err == nil && graceful {
		err = t.moveClients(ctx)
	}
	if err == nil && t.releasesVIP() {
		err = balancer.ReleaseVIP(ctx, t.s, t.Host)
	}
	return graceful, err
}

func (t *activeTurn) moveClients(ctx context.Context) error {
	if t.s.ExternalBalancer() { // an interrupted run may have left the previous master out of rotation
		if err := endpoint.ExternalBalancerWorks(t.s).Run(ctx); err != nil {
			return err
		}
	}
	if !t.keepsEtcd() {
		if err := t.moveLeadership(ctx); err != nil {
			return err
		}
	}
	lost := inventory.HostNames(t.Lost)
	t.sheds = t.Defragments && !t.NoSpace && BlocksForLong(ctx, t.s, t.Host)
	if t.sheds { // which restarts the API server
		if err := t.comesBack().Run(ctx); err != nil {
			return err
		}
	}
	if !t.restarts() && !t.sheds { // new clients are better off elsewhere
		return balancer.Drain(ctx, t.s, t.Host, lost...)
	}
	return balancer.DrainToStop(ctx, t.s, t.Host, lost...)
}

func (t *activeTurn) moveLeadership(ctx context.Context) error {
	if t.Successor != nil {
		v := t.s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
		own, _ := v.Find(0, layout.PeerURL(t.Host))
		if next, listed := v.Find(0, layout.PeerURL(*t.Successor)); own.Leader && listed && !next.Leader {
			if err := MoveLeadershipTo(ctx, t.s, next.ID); err != nil {
				return err
			}
		}
	}
	return MoveLeadershipFrom(ctx, t.s, t.Host)
}

// putBack undoes takeOut.
func (t *activeTurn) putBack(ctx context.Context) (err error) {
	if t.releasesVIP() {
		err = balancer.Start(ctx, t.s, t.Host)
	}
	if t.isMaster() && !t.NoClients {
		err = errors.Join(err, balancer.ReenableIfReady(ctx, t.s, t.Host))
	}
	return err
}
