package provision

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
)

// RenewOptions selects the certificates to renew.
type RenewOptions struct {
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
	*apply // of the hosts that are not lost
	RenewOptions
	missing []string               // the peer URLs of masters that are lost
	hosts   map[string]hostRenewal // by host, at the start of the run
	order   []inventory.Host       // masters: those whose API server is not ready first, the leader of etcd last
	ends    *shortRenewal          // set if the run must stop after renewing the files

	mu   sync.Mutex
	made map[string]bool // what this run renewed; the key is "certificates HOST" or "kubelet HOST"
}

// hostRenewal is what a host needs.
type hostRenewal struct {
	renew   []certs.Certificate // by kubeadm, on a master
	kubelet []string            // kubelet certificate files to renew
	expired bool                // a control plane certificate has expired
	lapsed  bool                // a control plane or kubelet client certificate has expired
	serial  string              // of the first certificate to renew
	serves  bool                // a master's API server is ready
}

// RenewWorkflow renews expiring certificates and verifies that the processes use them. It needs
// neither the API nor quorum, but s must reach all hosts of RenewTarget. It resumes an
// interrupted run, and changes nothing if all certificates are current and in use. During
// an interrupted restore it only renews files if some have expired, and its error says how
// to resume the restore.
func RenewWorkflow(o RenewOptions) Workflow {
	return Workflow{Verb: renewVerb, DuringRestore: true, Open: func(_ context.Context, s *Site) (Job, error) {
		if err := o.reachable(s); err != nil {
			return Job{}, err
		}
		r := newRenewal(s, o)
		return Job{Hosts: r.Site, Begin: r.begin, Stages: r.stages, Inputs: r.planInputs}, nil
	}}
}

// newRenewal makes the etcd client recognise the members of lost masters.
func newRenewal(s *Site, o RenewOptions) *renewal {
	alive := s.withOnly(func(inventory.Host) bool { return true }, o.Lost...)
	r := &renewal{apply: &apply{Site: alive}, RenewOptions: o, made: map[string]bool{}}
	for _, ih := range o.Lost {
		if ih.Role == inventory.RoleControlPlane {
			r.missing = append(r.missing, peerURL(ih))
		}
	}
	return r
}

// begin finds the certificates that are due and orders the masters.
func (r *renewal) begin(ctx context.Context) error {
	// A lost worker that is still alive is harmless: it just keeps its old certificate.
	if err := r.unseen(ctx, notWorkers(r.Lost)); err != nil {
		return err
	}
	if err := r.findFirst(ctx); err != nil {
		return err
	}
	for _, ih := range r.Cluster.ControlPlanes() {
		if !r.facts[ih.Name].marker.Established {
			return &ConflictError{
				What: ih.Name + " is not part of a running cluster yet",
				Why:  "there is nothing to renew on it",
				Run:  "ha-install apply INVENTORY, which creates its certificates; if the other hosts' certificates have expired, power it off and renew them with --lost " + ih.Name,
			}
		}
	}
	var mu sync.Mutex
	r.hosts = map[string]hostRenewal{}
	err := r.onAll(ctx, r.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
		all, _, err := r.hostCertificates(ctx, ih, r.Within)
		if err != nil {
			return err
		}
		n := r.needs(all)
		n.serves = ih.Role == inventory.RoleControlPlane && r.apiReady(ih).Run(ctx) == nil
		mu.Lock()
		defer mu.Unlock()
		r.hosts[ih.Name] = n
		return nil
	})
	if err != nil {
		return err
	}
	v := r.members.Look(ctx, etcd.Options{ReadOnly: true})
	r.order = r.renewOrder(ledBy(v))
	return r.decideEnd(ctx, v)
}

// needs decides which of a host's certificates to renew.
func (r *renewal) needs(all []certs.Certificate) (n hostRenewal) {
	for _, c := range all {
		due := r.All || c.State != certs.Good
		n.lapsed = n.lapsed || c.State == certs.Expired && (c.Renewal != "" || c.File == certs.KubeletClient)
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

// ledBy returns the host of the etcd leader, or "" if unknown.
func ledBy(v etcd.Verdict) string {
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

// those returns the hosts whose renewal state satisfies f.
func (r *renewal) those(hosts []inventory.Host, f func(hostRenewal) bool) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return !f(r.hosts[ih.Name]) })
}

func (r *renewal) stages() []phase.Stage {
	masters := r.Cluster.ControlPlanes()
	expired := r.those(masters, func(n hostRenewal) bool { return n.expired })
	stages := []phase.Stage{
		phase.One(r.makeSecrets()),
		phase.AtOnce(r.those(masters, func(n hostRenewal) bool { return len(n.renew) > 0 }), r.keepFiles),
		phase.AtOnce(expired, r.certificates),
		phase.AtOnce(r.those(r.Cluster.Nodes(), func(n hostRenewal) bool { return len(n.kubelet) > 0 }), r.kubelet),
	}
	if r.ends != nil {
		return append(stages, phase.One(r.end()))
	}
	if len(expired) > 0 {
		stages = append(stages, phase.One(r.revive()))
	}
	stages = append(stages, phase.One(r.readmitting(r.those(masters, func(n hostRenewal) bool { return n.serves }))))
	for _, ih := range r.order {
		stages = append(stages, phase.Stage{Phases: []phase.Phase{r.master(ih), r.readmit(ih)}})
	}
	return slices.Concat(stages, []phase.Stage{phase.One(r.verifyBy(r.votes("verify", true)))}, r.left())
}

// fresh returns the certificates still due on a host, and why a process needs a restart
// ("" if none does). With All, a certificate is due until this run has renewed it.
func (r *renewal) fresh(ctx context.Context, ih inventory.Host) (names []string, stale string, err error) {
	all, _, err := r.hostCertificates(ctx, ih, r.Within)
	if err != nil {
		return nil, "", err
	}
	for _, c := range all {
		if c.Renewal == "" {
			continue
		}
		if c.State != certs.Good || r.All && !r.isMade("certificates", ih) {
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

func (r *renewal) isMade(what string, ih inventory.Host) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.made[what+" "+ih.Name]
}

func (r *renewal) nowMade(what string, ih inventory.Host) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.made[what+" "+ih.Name] = true
}

// explainRenewed names the certificates that are renewed.
func explainRenewed(n hostRenewal) (changes []phase.Change) {
	for _, c := range n.renew {
		text := "renewed; it expires " + c.NotAfter.Format(time.RFC3339)
		if c.State == certs.Expired {
			text = strings.Replace(text, "expires", "has expired", 1)
		}
		changes = append(changes, phase.Change{Kind: changeCertificate, Name: c.File, Text: text, Withheld: withheldSecret})
	}
	return changes
}
