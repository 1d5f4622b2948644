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

// Host is what is known of one host. An empty state means that it was not checked.
type Host struct {
	Name              string
	Role              inventory.Role
	Zone              string
	Balances          bool
	LocalBalancer     bool
	SSH               string
	APIServer         string
	ControllerManager string
	Scheduler         string
	Kubelet           string
	Containerd        string
	Node              string
	Version           string
	Pods              map[string]string
	NetworkPolicy     string
	KubeProxy         string
	EtcdDataGone      bool
	Units             map[string]string
	HoldsVIP          bool
	HoldsIPv6VIP      *bool
	Backend           *haproxy.View
	BackendErr        string
	Conditions        []Condition
	StrayManifests    []string
	Unchecked         []string
	BootID            string
	Uptime            units.Seconds
	Clock             *Clock
	Disks             []Disk
	Certificates      []Expiry
	Expires           *Expiry
	Schedule          *Schedule
	Renewal           *Renewal
	KubeletServing    *Expiry
	HostDetails
}

// HostDetails are the facts of a host that status judges, but does not publish.
type HostDetails struct {
	Address string // internal
	Held    *host.BusyError
	Files   gatekeeper.Host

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
type Clock struct{ Offset, Within units.Seconds }

// MinOffset returns the lower bound of the clock's absolute offset.
func (c Clock) MinOffset() time.Duration {
	return c.Offset.Duration().Abs() - c.Within.Duration()
}

func (c Clock) String() string { return fmt.Sprintf("%+.3f s", c.Offset.Duration().Seconds()) }

// Disk is the usage of the file system that holds Path.
type Disk struct {
	Path                  string
	TotalBytes, FreeBytes int64
	Used, InodesUsed      float64
	ReadOnly              bool
}

// MovedAside is a file or directory that a verb has left, and that the cluster does not use.
type MovedAside struct {
	Path  string
	Bytes int64
}

// Expiry records when a certificate on a host expires.
type Expiry struct {
	File, Subject string
	NotAfter      time.Time
}

// Schedule is the state of one of a master's timers.
type Schedule struct {
	Timer, Result string
	schedule.State
	Config templates.BackupConfig

	// These are set only for the renewal timer.
	RenewalConfig   templates.RenewalConfig
	Defragmentation schedule.Defragmentation
}

// Renewal is the state of a master's timer that renews its certificates.
type Renewal struct {
	Timer       string
	At          time.Time
	Outcome     string
	Result, Err string // of the service, and of the last attempt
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
