package session

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/templates/timing"
)

// admission is shared by a session and its subsets.
type admission struct {
	gatekeeper.Admission
	verb         string
	whole        *Session
	without      []inventory.Host
	outage       *Outage
	finally      func(context.Context, *phase.Runner, error) error // see Session.Finally
	finalPreview []phase.Stage
	postponed    string                                               // see Session.Postpone
	afterwards   map[string]func(context.Context, func(string), bool) // see Session.Afterwards
	finished     bool                                                 // all steps have succeeded
	hosts        map[string]gatekeeper.Host                           // as they were read
}

// Admission returns what the gatekeeper has found for the running workflow. It is empty outside one.
func (s *Session) Admission() gatekeeper.Admission {
	if s.admission == nil {
		return gatekeeper.Admission{}
	}
	return s.admission.Admission
}

// Verb returns the verb under which the gatekeeper has admitted the running workflow. It is empty outside one.
func (s *Session) Verb() string {
	if s.admission == nil {
		return ""
	}
	return s.admission.verb
}

// Readmit asks the gatekeeper again, for a repair that has changed what it would find.
func (s *Session) Readmit(ctx context.Context) error {
	a := s.admission
	reading, err := a.whole.readForGatekeeper(ctx, gatekeeper.NeedsAPI(a.verb), a.without)
	if err != nil {
		return err
	}
	a.hosts = reading.Hosts
	if defaults, found := reading.Defaults(a.whole.Cluster); found {
		a.whole.Cluster.AddDefaults(defaults)
	}
	a.Admission = gatekeeper.Admit(a.verb, gatekeeper.Find(a.whole.Cluster, reading, a.without...))
	if reading.LockedOut {
		a.Warnings = append(a.Warnings, gatekeeper.LockedOutText+"; ha-install status INVENTORY prints the command that restores it")
	}
	return a.Refusal
}

// admit returns the table's refusal, or the warnings with which the verb goes on.
func (w Workflow) admit(ctx context.Context, s *Session, job Job) (warnings []string, err error) {
	if gatekeeper.Row(w.Verb) == nil {
		return nil, fmt.Errorf("the gatekeeper has no row for the verb %q", w.Verb)
	}
	*s.admission = admission{verb: w.Verb, whole: s, without: job.Without, outage: w.outageOf(s, job)}
	if s.admission.outage != nil && w.Outage.Prepare != nil {
		w.Outage.Prepare(s)
	}
	if err := s.Readmit(phase.Reusing(ctx)); err != nil {
		return nil, err
	}
	warnings = s.admission.Warnings
	if old := s.admission.Superseded; old != nil && !s.beforeLock.superseded && s.admission.Applied.Serial > s.beforeLock.applied {
		warnings = slices.Insert(warnings, 0, old.String())
	}
	return warnings, w.requireUnchanged(ctx, s)
}

// gatekeeperPatience bounds the questions that a broken cluster may leave unanswered.
const gatekeeperPatience = 3 * time.Second

// readForGatekeeper fails only for a master. The workflow decides what to do about other hosts that do not answer.
func (s *Session) readForGatekeeper(ctx context.Context, withAPI bool, without []inventory.Host) (gatekeeper.Reading, error) {
	r := gatekeeper.Reading{Hosts: map[string]gatekeeper.Host{}}
	maps.Copy(r.Hosts, s.absent)
	var api sync.WaitGroup
	if withAPI && s.Cluster.Spec.Network.CNI.Managed() {
		api.Go(func() { r.API, r.LockedOut = s.askAPI(ctx) })
	}
	var mu sync.Mutex
	err := s.Each(ctx, s.Connected(s.Cluster.Spec.Hosts), func(ctx context.Context, ih inventory.Host, h host.Host) error {
		is, err := gatekeeper.ReadHost(ctx, h, ih.Role)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			r.Hosts[ih.Name] = is
		} else if ih.Role == inventory.RoleControlPlane {
			return err
		}
		return nil
	})
	api.Wait()
	for _, ih := range s.Cluster.ControlPlanes() {
		if !r.Hosts[ih.Name].Marker.Established { // it may get other credentials
			s.ForgetClients(ih.Name)
		}
	}
	if err == nil {
		r.Unlisted = s.runningEtcd(ctx, gatekeeper.Suspects(s.Cluster, r, without))
	}
	return r, err
}

// askAPI returns nil if no API server answers. It asks one after the other, and does not wait for one that hangs.
func (s *Session) askAPI(ctx context.Context) (_ *gatekeeper.API, lockedOut bool) {
	for _, ih := range s.Connected(s.Cluster.ControlPlanes()) {
		if s.cannotElect(ctx, ih) {
			continue
		}
		ctx, cancel := timing.WithTimeout(ctx, gatekeeperPatience, timing.SurveyTrips)
		var known *gatekeeper.API
		if client, err := s.API(ctx, ih); err == nil {
			known, err = gatekeeper.ReadAPI(ctx, client) // the hosts' files stand in
			lockedOut = gatekeeper.LockedOut(err)
		}
		if cancel(); known != nil || lockedOut {
			return known, lockedOut
		}
	}
	return nil, false
}

// cannotElect reports whether a master's etcd has no leader while too few masters answer for an election. Its API server
// would keep every request waiting. It asks nothing while a majority answers.
func (s *Session) cannotElect(ctx context.Context, ih inventory.Host) bool {
	masters := s.Cluster.ControlPlanes()
	if len(s.Connected(masters)) > len(masters)/2 {
		return false
	}
	status, err := s.Etcd.MemberStatus(ctx, ih.Name)
	return err == nil && status.Leader == 0
}

// runningEtcd returns those of the named addresses at which etcd has a certificate of the cluster, sorted.
func (s *Session) runningEtcd(ctx context.Context, addresses map[string]string) (names []string) {
	ctx, cancel := timing.WithTimeout(ctx, gatekeeperPatience, timing.HandshakeTrips)
	defer cancel()
	for name, address := range addresses {
		witnesses, _ := s.Where(ctx, s.Connected(s.Cluster.ControlPlanes()), func(ctx context.Context, ih inventory.Host, h host.Host) (bool, error) { // an error means no
			config, err := s.EtcdTLS(ctx, ih)
			if err != nil {
				return false, err
			}
			conn, err := h.DialContext(ctx, "tcp", net.JoinHostPort(address, "2379"))
			if err != nil {
				return false, err
			}
			defer conn.Close()
			config.ServerName, config.NextProtos = address, []string{"h2"}
			return true, tls.Client(conn, config).HandshakeContext(ctx)
		})
		if len(witnesses) > 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
