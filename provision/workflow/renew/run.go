package renew

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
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
	renewed map[string]bool // what this run renewed; the key is "certificates HOST", "kubelet HOST" or "restart HOST"
}

// hostRenewal is what a host needs.
type hostRenewal struct {
	renew      []certs.Certificate // by kubeadm, on a master
	kubelet    bool                // the kubelet's client certificate is due
	expired    bool                // a control plane certificate has expired
	anyExpired bool                // a control plane or kubelet client certificate has expired
	serial     string              // of the first certificate to renew
	serves     bool                // a master's API server is ready

	damaged        []certs.File // a master's files that kubeadm cannot renew
	kubeletDamaged bool         // the kubelet's client certificate cannot be read
}

// filesOnlyRenewal describes a renewal that stops after renewing the files.
type filesOnlyRenewal struct {
	why                error  // for the operator
	refusal            error  // returned if nothing has expired; defaults to why
	next               string // the command that brings the cluster back
	restoreInterrupted bool   // the cause is an interrupted restore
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

// hostsWhere returns the hosts whose renewal state satisfies f.
func (r *renewal) hostsWhere(hosts []inventory.Host, f func(hostRenewal) bool) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return !f(r.hosts[ih.Name]) })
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
		case due && c.File == certs.KubeletClient:
			n.kubelet = true
		}
	}
	if len(n.renew) > 0 {
		n.serial = n.renew[0].Serial
	}
	return n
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
