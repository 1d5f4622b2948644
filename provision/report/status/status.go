package status

import (
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/templates"
)

// Schema is the version of the JSON form of a Status. It increases when a field
// changes meaning or is removed, not when one is added.
const Schema = 1

// Status is the state of the cluster, as seen from all hosts at once.
type Status struct {
	Schema     int               `json:"schema"`
	Cluster    string            `json:"cluster"`
	At         time.Time         `json:"at"`
	Took       units.Seconds     `json:"tookSeconds"` // connecting included
	State      quorum.State      `json:"state"`       // overall: a PASS quorum with other problems is DEGRADED
	Quorum     quorum.Verdict    `json:"quorum"`
	Operations []quorum.Decision `json:"operations"`      // whether each membership operation is allowed now
	Zones      quorum.Zones      `json:"zones,omitempty"` // what the loss of each zone would leave now
	Endpoint   Endpoint          `json:"endpoint"`
	Hosts      []HostStatus      `json:"hosts"`
	// DNS is nil when no API server answered, or the cluster has no Service kube-dns.
	DNS *clusterdns.Report `json:"dns,omitempty"`
	// Addons are those of the inventory. It is nil when no API server answered.
	Addons []addons.State `json:"addons,omitempty"`
	// Running lists the operations that hold host locks. There are several only while they
	// contend.
	Running   []Running    `json:"running,omitempty"`
	Leaders   []LeaderName `json:"leaders,omitempty"`
	LeaderErr string       `json:"leaderError,omitempty"`
	// Unfinished lists the operations that were interrupted, or wait for their second command.
	Unfinished []Unfinished `json:"unfinished,omitempty"`
	// Superseded is set if this inventory was applied once, and another one after it.
	Superseded *applied.Superseded `json:"superseded,omitempty"`
	// Causes explain the Problems, the likeliest first. It may be empty although there are problems.
	Causes []Cause `json:"causes"`
	// Problems make the State DEGRADED at least; Warnings do not. A sentence each.
	Problems []string `json:"problems"`
	Warnings []string `json:"warnings"`
	// Thresholds lists the crossed thresholds, including the quorum's.
	Thresholds []quorum.Crossing `json:"thresholds"`
	// Backups describes scheduled backups; nil if no master has the timer.
	Backups *ScheduledBackups `json:"scheduledBackups,omitempty"`
	// MovedAside lists the data that verbs have left on the nodes, and that the cluster does not use.
	MovedAside []MovedAside `json:"movedAside,omitempty"`
	// ChangeLog is the newest safe change on the masters, and at each destination; nil without spec.backup.log.
	ChangeLog []SafeChange `json:"changeLog,omitempty"`
	// Changes lists what changed since the previous round, if any.
	Changes []Change `json:"changes,omitempty"`
	// LinkRoundTrip is the round trip from this machine to the hosts. It is set only if the link is slow.
	LinkRoundTrip units.Seconds `json:"linkRoundTripSeconds,omitempty"`

	details facts.Details
}

// Running is an operation in progress, according to the host locks.
type Running struct {
	host.Holder
	Hosts []string      `json:"hosts"`
	Age   units.Seconds `json:"ageSeconds"` // age of the oldest lock, by its host's clock
}

// LeaderName says which node leads a component.
type LeaderName struct {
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

// HostStatus is the status of one host. An empty string means not checked; "ok" means healthy.
type HostStatus struct {
	Name              string            `json:"name"`
	Role              inventory.Role    `json:"role"`
	Zone              string            `json:"zone,omitempty"`
	Balances          bool              `json:"balances,omitempty"`      // it should run haproxy and keepalived
	LocalBalancer     bool              `json:"localBalancer,omitempty"` // it should run a haproxy for itself
	SSH               string            `json:"ssh"`
	APIServer         string            `json:"apiserver,omitempty"`
	ControllerManager string            `json:"controllerManager,omitempty"`
	Scheduler         string            `json:"scheduler,omitempty"`
	Kubelet           string            `json:"kubelet,omitempty"`
	Containerd        string            `json:"containerd,omitempty"`
	Node              string            `json:"node,omitempty"`          // "Ready", or why not
	Version           string            `json:"version,omitempty"`       // of the kubelet
	Pods              map[string]string `json:"pods,omitempty"`          // static pods by component
	NetworkPolicy     string            `json:"networkPolicy,omitempty"` // the pod that enforces policies
	KubeProxy         string            `json:"kubeProxy,omitempty"`
	EtcdDataGone      bool              `json:"etcdDataGone,omitempty"`
	Units             map[string]string `json:"units,omitempty"` // haproxy, keepalived
	HoldsVIP          bool              `json:"holdsVIP,omitempty"`
	// HoldsIPv6VIP is nil if the cluster has none, or if the host did not answer.
	HoldsIPv6VIP *bool `json:"holdsIPv6VIP,omitempty"`
	// Backend is the state of the API servers in this host's HAProxy. It is nil if HAProxy
	// did not answer; BackendErr says why.
	Backend    *haproxy.View `json:"backend,omitempty"`
	BackendErr string        `json:"backendError,omitempty"`

	// Conditions are the Node's conditions that should not hold.
	Conditions []Condition `json:"conditions,omitempty"`
	// StrayManifests are files that define one of the control plane's static pods a second time.
	StrayManifests []string `json:"strayManifests,omitempty"`
	// Unchecked lists the checks that could not be made, each with the reason.
	Unchecked []string `json:"unchecked,omitempty"`

	BootID string        `json:"bootID,omitempty"`
	Uptime units.Seconds `json:"uptimeSeconds,omitempty"`
	// Clock is nil if the host's clock could not be read.
	Clock        *Clock   `json:"clock,omitempty"`
	Disks        []Disk   `json:"disks,omitempty"`
	Certificates []Expiry `json:"certificates,omitempty"` // soonest first
	Expires      *Expiry  `json:"firstExpiry,omitempty"`
	// Schedule is a master's backup schedule status; nil if it has no schedule.
	Schedule *ScheduleStatus `json:"schedule,omitempty"`
	// Renewal is set for a master, and KubeletServing for a node, if the inventory has autoRenew.
	Renewal        *Renewal `json:"renewal,omitempty"`
	KubeletServing *Expiry  `json:"kubeletServingCertificate,omitempty"`

	details facts.HostDetails
}

// Clock compares a host's clock with the local one.
type Clock struct {
	Offset units.Seconds `json:"offsetSeconds"` // positive is ahead
	Within units.Seconds `json:"withinSeconds"` // uncertainty from the round trip
}

// OK is the state of a component that is healthy.
const OK = facts.OK

// String reads "+0.120 s".
func (c Clock) String() string { return facts.Clock(c).String() }

// ScheduleStatus is one master's backup schedule status.
type ScheduleStatus struct {
	Timer  string `json:"timer"`  // systemd's ActiveState: "active"
	Result string `json:"result"` // of the service's last run: "success"
	schedule.State
	config templates.BackupConfig
}

// ScheduledBackups summarizes the scheduled backups of all masters.
type ScheduledBackups struct {
	Every   units.Seconds `json:"everySeconds"`
	Cron    string        `json:"cron,omitempty"` // the schedule, if it is a cron expression; Every is then the longest gap
	Masters []string      `json:"masters"`        // that have the timer
	// Newest is the backup from which the masters that answer reach the newest moment, or nil. It lies on the master that
	// it names, and at each of its copies that has no error.
	Newest *schedule.BackupRecord `json:"newest,omitempty"`
	Age    units.Seconds          `json:"ageSeconds,omitempty"` // of Newest
	// Places says what the masters together, and each destination alone, can restore now.
	Places []Place `json:"places"`
}

// Change is a difference between two consecutive status reports.
type Change struct {
	What string `json:"what"` // "cp-2 etcd", "quorum", "leader"
	From string `json:"from"` // "" if it is new
	To   string `json:"to"`
}

// String reads "cp-2 etcd: healthy -> dead".
func (c Change) String() string {
	dash := func(s string) string {
		if s == "" {
			return "-"
		}
		return s
	}
	return c.What + ": " + dash(c.From) + " -> " + dash(c.To)
}

// Disk is the usage of the file system that holds Path.
type Disk struct {
	Path       string  `json:"path"`
	TotalBytes int64   `json:"totalBytes"`
	FreeBytes  int64   `json:"freeBytes"` // available to non-root users
	Used       float64 `json:"usedRatio"`
	InodesUsed float64 `json:"inodesUsedRatio,omitempty"`
	ReadOnly   bool    `json:"readOnly,omitempty"`
}

// Expiry records when a certificate on a host expires.
type Expiry struct {
	File     string    `json:"file"`
	Subject  string    `json:"subject"`
	NotAfter time.Time `json:"notAfter"`
}

// Condition is a condition of a Node that should not hold.
type Condition struct {
	Type    string `json:"type"` // "DiskPressure"
	Message string `json:"message"`
}

// String reads "DiskPressure: kubelet has disk pressure".
func (c Condition) String() string { return facts.Condition(c).String() }

// Renewal is the state of a master's timer that renews its certificates.
type Renewal struct {
	Timer   string    `json:"timer"`         // systemd's ActiveState, or "missing"
	At      time.Time `json:"time,omitzero"` // of its last run
	Outcome string    `json:"outcome,omitempty"`
	// Trouble says why the master cannot be relied on to renew; empty if it can.
	Trouble string `json:"trouble,omitempty"`

	result, err string // of the service, and of the last attempt
}

// Failed reports whether the master's timer, its last backup, or a copy of that has failed.
func (s *ScheduleStatus) Failed() bool {
	failed := s.Timer != "active" || s.Err != "" || s.Result != "" && s.Result != "success"
	if s.Sent != nil {
		for _, at := range s.Sent.Copies {
			failed = failed || at.Err != ""
		}
	}
	return failed
}
