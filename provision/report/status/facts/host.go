package facts

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/backup/restorable"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/agreement"
	"github.com/ha-install/ha-install/provision/check/comeback"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/step/decay"
	"github.com/ha-install/ha-install/templates"
)

// Host is the status of one host. An empty string means not checked; "ok" means healthy.
type Host struct {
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
	Schedule *Schedule `json:"schedule,omitempty"`
	// Renewal is set for a master, and KubeletServing for a node, unless autoRenew is off.
	Renewal        *Renewal `json:"renewal,omitempty"`
	KubeletServing *Expiry  `json:"kubeletServingCertificate,omitempty"`
	// Watcher is set for a master, if the inventory has alerts.
	Watcher *Watcher `json:"watcher,omitempty"`

	HostDetails `json:"-"`
}

// HostDetails are the facts of a host that status judges, but does not publish.
type HostDetails struct {
	Address string // internal
	Held    *host.BusyError
	Files   gatekeeper.Host

	// BadSSHSettings says why this machine has not even tried to reach the host at SSHAddress.
	BadSSHSettings, SSHAddress string

	SharedFiles agreement.Values  // of a master
	Flags       map[string]string // of its running API server
	Keys        comeback.Keys

	ChangeLog *changelog.State    // set for a master, if the inventory has a log
	Holdings  restorable.Holdings // a master's scheduled backups and its log

	APIServerAge  time.Duration
	Late          bool // one of Unchecked got no answer in time
	ComponentsRun bool // each static pod has a process

	Outdated []string // sentences about processes that have not read their files
	Unloaded []string // the controllers that are older than their kubeconfig
	Gaps     []declared.Gap
	Live     declared.Live
	Decay    decay.Finding
	Edits    []drift.Finding
	PEM      map[string][]byte // certificates, by file
	Damaged  certs.Damage
	// DamagedForKubelet lists the certificates that the kubelet must load, and that do not parse.
	DamagedForKubelet []string
	NodeFacts         NodeFacts
	NodeIPIsSet       bool   // its kubelet has a flag with its internal address
	Server            string // the "host:port" by which its kubeconfig reaches the API; "" if unknown
	Memory            Memory
	MemoryLimits      map[string]int64 // in bytes, of the static pods that have one
	Restarts          []Restart        // of the last hour, planned ones included
	BootFaults        []preflight.BootFault
	Operations        []Span // as the journals of a master have them
	Logs              Logs   // read only if the host has symptoms, or restarts to explain

	MovedAside      []MovedAside
	Defragmentation *Renewal // the other job of that timer; nil unless the inventory asks for it
}

// Clock compares a host's clock with the local one.
type Clock struct {
	Offset units.Seconds `json:"offsetSeconds"` // positive is ahead
	Within units.Seconds `json:"withinSeconds"` // uncertainty from the round trip
}

// MinOffset returns the lower bound of the clock's absolute offset.
func (c Clock) MinOffset() time.Duration {
	return c.Offset.Duration().Abs() - c.Within.Duration()
}

func (c Clock) String() string { return fmt.Sprintf("%+.3f s", c.Offset.Duration().Seconds()) }

// Disk is the usage of the file system that holds Path.
type Disk struct {
	Path       string  `json:"path"`
	TotalBytes int64   `json:"totalBytes"`
	FreeBytes  int64   `json:"freeBytes"` // available to non-root users
	Used       float64 `json:"usedRatio"`
	InodesUsed float64 `json:"inodesUsedRatio,omitempty"`
	ReadOnly   bool    `json:"readOnly,omitempty"`
}

// MovedAside is a file or directory that a verb has left, and that the cluster does not use.
type MovedAside struct {
	Path  string
	Bytes int64
}

// Expiry records when a certificate on a host expires.
type Expiry struct {
	File     string    `json:"file"`
	Subject  string    `json:"subject"`
	NotAfter time.Time `json:"notAfter"`

	NotBefore time.Time `json:"-"`
}

// Schedule is the state of one of a master's timers.
type Schedule struct {
	Timer  string `json:"timer"`  // systemd's ActiveState: "active"
	Result string `json:"result"` // of the service's last run: "success"
	schedule.State
	Config templates.BackupConfig `json:"-"`

	// These are set only for the renewal timer.
	RenewalConfig   templates.RenewalConfig  `json:"-"`
	FailingSince    time.Time                `json:"-"`
	Defragmentation schedule.Defragmentation `json:"-"`
}

// Failed reports whether the master's timer, its last backup, or a copy of that has failed.
func (s *Schedule) Failed() bool {
	failed := s.Timer != "active" || s.Err != "" || s.Result != "" && s.Result != "success"
	if s.Sent != nil {
		for _, at := range s.Sent.Copies {
			failed = failed || at.Err != ""
		}
	}
	return failed
}

// Renewal is the state of a master's timer that renews its certificates.
type Renewal struct {
	Timer   string    `json:"timer"`         // systemd's ActiveState, or "missing"
	At      time.Time `json:"time,omitzero"` // of its last run
	Outcome string    `json:"outcome,omitempty"`
	// Trouble says why the master cannot be relied on to renew; empty if it can. It is set after judging.
	Trouble string `json:"trouble,omitempty"`

	Result       string    `json:"-"` // of the service
	Err          string    `json:"-"` // of the last attempt
	FailingSince time.Time `json:"-"`
}

// Watcher is the state of the job that sends a master's alerts.
type Watcher struct {
	Service string    `json:"service"`           // systemd's ActiveState, or "missing"
	At      time.Time `json:"time,omitzero"`     // of its last report
	Outcome string    `json:"outcome,omitempty"` // which master sends
	Err     string    `json:"error,omitempty"`   // the deliveries that fail
}

// States of a component.
const (
	OK             = "ok"
	NotActive      = "not active"
	NoAnswerInTime = "no answer in time"
)

// StatusText returns the state that the result of a check stands for.
func StatusText(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return NoAnswerInTime
	}
	if err != nil { // the cause gives this remedy, so each check need not repeat it
		return strings.ReplaceAll(err.Error(), "; "+host.TunnelRemedy, "")
	}
	return OK
}

// IsBare reports whether a control plane node was found without any certificate.
func (h Host) IsBare() bool {
	return h.Role == inventory.RoleControlPlane && h.PEM != nil && len(h.PEM) == 0
}

// ForbidsTunnels reports whether the sshd of the host has refused a check.
func (h Host) ForbidsTunnels() bool {
	return strings.Contains(h.Kubelet+h.APIServer, host.TunnelsForbidden)
}

// Logs is what the components of a host last said.
type Logs struct {
	Findings []diagnose.Finding
	Err      error
}
