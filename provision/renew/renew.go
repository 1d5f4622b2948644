package renew

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/liveness"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/status"
)

// Options selects the certificates to renew.
type Options struct {
	Within time.Duration // renew those that expire within this time
	All    bool          // renew all
	// Lost lists unreachable hosts to skip. The operator confirms that they are off and will
	// stay off.
	Lost []inventory.Host
}

const renewVerb = "certs renew"

// renewal is one run of `ha-install certs renew`.
//
// With expired certificates etcd cannot be queried, so the quorum gate cannot come first.
// But renewing only changes files, and etcd rereads its certificate and key on each
// handshake. So the run first renews those files on all masters in parallel, which can
// only bring members back. If there is still no quorum, there is none to lose, and it
// restarts the members one by one. The rest is a gated rolling restart, starting with the
// masters that serve no clients.
//
// If a master is lost, etcd has no member to spare. Voting members are then not restarted,
// since they reread their files anyway.
type renewal struct {
	*node.Kit // of the hosts that are not lost
	Options
	missing   []string               // the peer URLs of masters that are lost
	hosts     map[string]hostRenewal // by host, at the start of the run
	order     []inventory.Host       // masters: those whose API server is not ready first, the leader of etcd last
	filesOnly *filesOnlyRenewal      // set if the run must stop after renewing the files

	mu      sync.Mutex
	renewed map[string]bool // what this run renewed; the key is "certificates HOST" or "kubelet HOST"
}

// hostRenewal is what a host needs.
type hostRenewal struct {
	renew      []certs.Certificate // by kubeadm, on a master
	kubelet    []string            // kubelet certificate files to renew
	expired    bool                // a control plane certificate has expired
	anyExpired bool                // a control plane or kubelet client certificate has expired
	serial     string              // of the first certificate to renew
	serves     bool                // a master's API server is ready
}

// Workflow renews expiring certificates and verifies that the processes use them. It needs neither the API nor quorum, but the session must reach all hosts of Target. It resumes an interrupted run, and changes nothing if all certificates are current and in use. During an interrupted restore it only renews files if some have expired, and its error says how to resume the restore.
func Workflow(o Options) session.Workflow {
	return session.Workflow{Verb: renewVerb, DuringRestore: true, Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		if err := o.requireHosts(s); err != nil {
			return session.Job{}, err
		}
		r := newRenewal(s, o)
		return session.Job{Hosts: r.Session, Begin: r.begin, Stages: r.stages, Inputs: r.PlanInputs}, nil
	}}
}

// newRenewal makes the etcd client recognise the members of lost masters.
func newRenewal(s *session.Session, o Options) *renewal {
	alive := s.Only(func(inventory.Host) bool { return true }, o.Lost...)
	r := &renewal{Kit: &node.Kit{Session: alive}, Options: o, renewed: map[string]bool{}}
	for _, ih := range o.Lost {
		if ih.Role == inventory.RoleControlPlane {
			r.missing = append(r.missing, layout.PeerURL(ih))
		}
	}
	return r
}

// begin finds the certificates that are due and orders the masters.
func (r *renewal) begin(ctx context.Context) error {
	// A lost worker that is still alive is harmless: it just keeps its old certificate.
	if err := liveness.RequireDead(ctx, r.Session, notWorkers(r.Lost)); err != nil {
		return err
	}
	if err := r.FindStartingPoint(ctx); err != nil {
		return err
	}
	for _, ih := range r.Cluster.ControlPlanes() {
		if !r.Facts[ih.Name].Marker.Established {
			return &failure.ConflictError{
				What: ih.Name + " is not part of a running cluster yet",
				Why:  "there is nothing to renew on it",
				Run:  "ha-install apply INVENTORY, which creates its certificates; if the other hosts' certificates have expired, power it off and renew them with --lost " + ih.Name,
			}
		}
	}
	var mu sync.Mutex
	r.hosts = map[string]hostRenewal{}
	err := r.Each(ctx, r.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
		all, _, err := status.ReadCertificates(ctx, r.Session, ih, r.Within)
		if err != nil {
			return err
		}
		n := r.selectDue(all)
		n.serves = ih.Role == inventory.RoleControlPlane && gate.APIReady(r.Session, ih).Run(ctx) == nil
		mu.Lock()
		defer mu.Unlock()
		r.hosts[ih.Name] = n
		return nil
	})
	if err != nil {
		return err
	}
	v := r.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
	r.order = r.renewOrder(etcdLeaderHost(v))
	return r.decideFilesOnly(ctx, v)
}

// selectDue decides which of a host's certificates to renew.
func (r *renewal) selectDue(all []certs.Certificate) (n hostRenewal) {
	for _, c := range all {
		due := r.All || c.State != certs.Good
		n.anyExpired = n.anyExpired || c.State == certs.Expired && (c.Renewal != "" || c.File == certs.KubeletClient)
		switch {
		case c.Renewal != "":
			n.expired = n.expired || c.State == certs.Expired
			if due {
				n.renew = append(n.renew, c)
			}
		case due && (c.File == certs.KubeletClient || c.MadeByKubelet()):
			n.kubelet = append(n.kubelet, c.File)
		}
	}
	if len(n.renew) > 0 {
		n.serial = n.renew[0].Serial
	}
	return n
}

// etcdLeaderHost returns the host of the etcd leader, or "" if unknown.
func etcdLeaderHost(v quorum.Verdict) string {
	for _, m := range v.Members {
		if m.Leader {
			return m.Host
		}
	}
	return ""
}

func (r *renewal) renewOrder(leader string) []inventory.Host {
	rank := func(h inventory.Host) int {
		switch {
		case !r.hosts[h.Name].serves:
			return 0
		case h.Name == leader:
			return 2
		}
		return 1
	}
	masters := r.Cluster.ControlPlanes()
	slices.SortStableFunc(masters, func(a, b inventory.Host) int { return rank(a) - rank(b) })
	return masters
}

// hostsWhere returns the hosts whose renewal state satisfies f.
func (r *renewal) hostsWhere(hosts []inventory.Host, f func(hostRenewal) bool) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return !f(r.hosts[ih.Name]) })
}

func (r *renewal) stages() []phase.Stage {
	masters := r.Cluster.ControlPlanes()
	expired := r.hostsWhere(masters, func(n hostRenewal) bool { return n.expired })
	due := r.hostsWhere(masters, func(n hostRenewal) bool { return len(n.renew) > 0 })
	serving := r.hostsWhere(masters, func(n hostRenewal) bool { return n.serves })
	kubelets := r.hostsWhere(r.Cluster.Nodes(), func(n hostRenewal) bool { return len(n.kubelet) > 0 })

	stages := []phase.Stage{
		phase.One(node.EnsureSecrets(r.Kit)),
		phase.InParallel(due, r.backUpFiles),
		phase.InParallel(expired, r.renewExpiredFiles),
		phase.InParallel(kubelets, r.renewKubelet),
	}
	if r.filesOnly != nil {
		return append(stages, phase.One(r.stopWithAdvice()))
	}
	if len(expired) > 0 {
		stages = append(stages, phase.One(r.regainQuorum()))
	}
	stages = append(stages, phase.One(balancer.ReadmitMasters(r.Session, serving)))
	for _, ih := range r.order {
		stages = append(stages, phase.Stage{Phases: []phase.Phase{r.renewMaster(ih), balancer.Readmit(r.Kit, ih)}})
	}
	stages = append(stages, phase.One(controlplane.VerifyWith(r.Kit, r.votersHealthy("verify", true))))
	return append(stages, r.reportLost()...)
}

// outstanding returns the certificates still due on a host, and why a process needs a restart
// ("" if none does). With All, a certificate is due until this run has renewed it.
func (r *renewal) outstanding(ctx context.Context, ih inventory.Host) (names []string, stale string, err error) {
	all, _, err := status.ReadCertificates(ctx, r.Session, ih, r.Within)
	if err != nil {
		return nil, "", err
	}
	for _, c := range all {
		if c.Renewal == "" {
			continue
		}
		if c.State != certs.Good || r.All && !r.isRenewed("certificates", ih) {
			names = append(names, c.Renewal)
		}
		switch {
		case len(r.missing) > 0 && c.Process == certs.Etcd && c.Served != nil && c.Served.Same: // etcd serves the new one and keeps running
		case c.Restart != "":
			stale = c.File + ": " + c.Restart
		case stale == "" && c.Served != nil && !c.Served.Same:
			stale = fmt.Sprintf("%s: not served on %s: %s", c.File, c.Served.Address, c.Served.Err)
		}
	}
	return names, stale, nil
}

func (r *renewal) isRenewed(what string, ih inventory.Host) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.renewed[what+" "+ih.Name]
}

func (r *renewal) markRenewed(what string, ih inventory.Host) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.renewed[what+" "+ih.Name] = true
}

// explainRenewed names the certificates that are renewed.
func explainRenewed(n hostRenewal) (changes []phase.Change) {
	for _, c := range n.renew {
		text := "renewed; it expires " + c.NotAfter.Format(time.RFC3339)
		if c.State == certs.Expired {
			text = strings.Replace(text, "expires", "has expired", 1)
		}
		changes = append(changes, phase.Change{Kind: phase.ChangeCertificate, Name: c.File, Text: text, Withheld: phase.WithheldSecret})
	}
	return changes
}
