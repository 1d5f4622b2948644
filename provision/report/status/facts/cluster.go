package facts

import (
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/versions"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/step/addons"
)

// Cluster is all that one round has seen.
type Cluster struct {
	At            time.Time
	Quorum        quorum.Verdict
	Endpoint      Endpoint
	Hosts         []Host
	DNS           *clusterdns.Report
	Addons        []addons.State
	Running       []Running
	Leaders       []Leader
	LeaderErr     string
	LinkRoundTrip units.Seconds
	Details
}

// Details are the facts of a cluster that status judges, but does not publish.
type Details struct {
	BackupInterval time.Duration // the inventory's backup interval; 0 for none
	BackupCron     string
	BackupsAsked   bool              // the inventory names a schedule, and does not leave it to the default
	Destinations   []schedule.Listed // those to which the masters send
	Lifetime       time.Duration     // of the masters' certificates
	Limit          time.Duration     // of this round
	Adopted        bool
	EtcdSource     versions.EtcdSource
	Unlisted       unlisted.Nodes
	Edits          []drift.Finding // of ConfigMaps
	LockedOut      bool
	NoRoomForPods  bool
	Cordons        Cordons
	Found          gatekeeper.Found
	Extensions     Extensions
	Paths          Paths
	Plugin         *Cause // what is wrong with the agents of the pod network
	LacksKubeProxy bool
	Unenforced     *Cause // set if the cluster has NetworkPolicies without effect
	DecayErr       error  // why it is not known whether the nodes can start pods

	// FromMaster is set by a master's watcher. It knows only its own files, and not which masters answer at the endpoint.
	FromMaster bool
	// BackedUpElsewhere means that the backups of a master whose files are not known could restore the cluster.
	BackedUpElsewhere bool
}

// Running is an operation in progress, according to the host locks.
type Running struct {
	host.Holder
	Hosts []string      `json:"hosts"`
	Age   units.Seconds `json:"ageSeconds"` // age of the oldest lock, by its host's clock
}

// Leader says which node leads a component.
type Leader struct {
	Component string `json:"component"`
	Node      string `json:"node"`
}

// Endpoint is the status of the address that clients connect to.
type Endpoint struct {
	Address  string   `json:"address"`
	Backends []string `json:"backends,omitempty"` // masters that answered there
	Via      string   `json:"via,omitempty"`      // the first host from which it was reached
	Err      string   `json:"error,omitempty"`    // why no host reached it
	// From is the endpoint as each control plane node sees it. It reveals a balancer that
	// cannot route a backend's connection back to it (hairpinning).
	From []EndpointView `json:"from,omitempty"`
	// Operator is the endpoint as seen from the local machine, which need not reach it.
	Operator *EndpointView `json:"operator,omitempty"`
}

// EndpointView is the endpoint as one machine sees it.
type EndpointView struct {
	Host     string   `json:"host"`
	Backends []string `json:"backends,omitempty"`
	Err      string   `json:"error,omitempty"`
}

// Member returns the etcd member of a host.
func (st *Cluster) Member(host string) (quorum.Member, bool) {
	i := slices.IndexFunc(st.Quorum.Members, func(m quorum.Member) bool { return m.Host == host || m.MovedTo != "" && m.Name == host })
	if i < 0 {
		return quorum.Member{}, false
	}
	return st.Quorum.Members[i], true
}

// OutOfService reports whether a host is in maintenance.
func (st *Cluster) OutOfService(name string) bool {
	_, out := st.Found.AbsenceOf(name)
	return out
}

// FewHosts is how many hosts get a warning each for the same thing.
const FewHosts = 5

// IsMaster reports whether the inventory lists the host as a master.
func (st *Cluster) IsMaster(name string) bool {
	return slices.ContainsFunc(st.Hosts, func(h Host) bool { return h.Name == name && h.Role == inventory.RoleControlPlane })
}

// Extensions are the webhooks and aggregated APIs that do not answer.
type Extensions struct {
	Webhooks []admission.Webhook
	Skipped  []admission.Webhook // they fail open
	APIs     []admission.API
	Err      error
}
