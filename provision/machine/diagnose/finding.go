package diagnose

import (
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/base/advice"
)

// Component is a static pod or a systemd service, by the name that it has on the host.
type Component string

// The components whose logs Read understands.
const (
	Etcd              Component = "etcd"
	APIServer         Component = "kube-apiserver"
	ControllerManager Component = "kube-controller-manager"
	Scheduler         Component = "kube-scheduler"
	Kubelet           Component = "kubelet"
	Containerd        Component = "containerd"
	HAProxy           Component = "haproxy"
	Keepalived        Component = "keepalived"
)

// ControlPlane lists the static pods of a control plane node. Each needs those before it.
var ControlPlane = []Component{Etcd, APIServer, ControllerManager, Scheduler}

// IsPod reports whether the kubelet runs the component. Otherwise systemd does.
func (c Component) IsPod() bool { return slices.Contains(ControlPlane, c) }

// Log returns the command that shows the component's log on its host.
func (c Component) Log() string { return c.LogCommand().String() }

// LogCommand is Log as a value.
func (c Component) LogCommand() advice.Command {
	if c.IsPod() {
		return advice.New("tail /var/log/containers/%s-*_kube-system_*.log", string(c))
	}
	return advice.New("journalctl -u %s.service", string(c))
}

// Kind is what a component's words mean. The values appear in the JSON of status.
type Kind string

// The kinds. A component that says nothing of note has the empty kind.
const (
	Unknown            Kind = "unknown"
	LogOutOfRange      Kind = "log-out-of-range"
	DamagedData        Kind = "damaged-database"
	DamagedRuntime     Kind = "runtime-damaged"
	Removed            Kind = "member-removed"
	DiskFull           Kind = "disk-full"
	CertificateExpired Kind = "certificate-expired"
	CertificateForeign Kind = "certificate-foreign"
	BadCertificateFile Kind = "certificate-unreadable"
	BadConfig          Kind = "bad-configuration"
	PortInUse          Kind = "port-in-use"
	Clock              Kind = "clock"
	MissingImage       Kind = "image-missing"
	MissingProgram     Kind = "program-missing"
	Swap               Kind = "swap"
	AddressGone        Kind = "address-changed"
	OutOfMemory        Kind = "out-of-memory"
	// Dependency means that the fault is in another component, such as the API server's etcd.
	Dependency Kind = "dependency"
)

var meanings = map[Kind]string{
	LogOutOfRange:      "its log lacks entries that it had acknowledged, as after a return to a disk snapshot",
	DamagedData:        "its database or log is damaged",
	DamagedRuntime:     "its database meta.db is damaged, as after a power cut",
	Removed:            "it is no longer a member of this etcd cluster",
	DiskFull:           "its disk is full",
	CertificateExpired: "a certificate has expired",
	CertificateForeign: "a certificate is not accepted, as when another CA issued it",
	BadCertificateFile: "it cannot load a certificate or key",
	BadConfig:          "it rejects a flag or its configuration",
	PortInUse:          "its port is in use",
	Clock:              "a clock is wrong",
	MissingImage:       "its image is missing",
	MissingProgram:     "its program is missing or cannot run",
	AddressGone:        "the host no longer has the address that it is set up for",
	Swap:               "swap is on",
	OutOfMemory:        "the kernel kills it for lack of memory",
	Dependency:         "it cannot reach a component that it needs",
}

// LosesData reports whether an etcd member that ended so can never vote again with its data.
func (k Kind) LosesData() bool { return k == LogOutOfRange || k == DamagedData }

// Finding is the state of one component, and what its log says.
type Finding struct {
	Host      string
	Component Component
	Installed bool // it has its manifest or unit
	Running   bool // it has a process now, perhaps between two crashes
	// Crashing means that its last run failed, and that no later run has lasted.
	Crashing bool
	// Kind explains the crash. Without a crash it is what the running component complains of,
	// or why the kubelet does not start it, or empty.
	Kind Kind
	// Words is the line that Kind rests on: short, printable and without secrets.
	Words string
	// Holder is the process that has the port, for PortInUse; nil if it was not found.
	Holder *Process
	// LastEnd is how its last process ended, even if the next one works; nil if the logs do not say.
	LastEnd *End
	// Stalls are the recent writes of etcd that took more than a second.
	Stalls []Stall

	failures []failure
	// mountFailed is when, by the host's clock, the kubelet last could not mount a host path of the pod.
	mountFailed time.Time
}

// Process is a process on the host.
type Process struct {
	Name string
	PID  int
	Port string
}

// failure is one run that failed.
type failure struct {
	age  time.Duration // since the run began; negative if that is unknown
	kind Kind
}

// What says what is wrong, without the host and the quotation.
func (f Finding) What() string {
	var how string
	switch {
	case f.Crashing:
		how = "keeps crashing"
	case f.Running && f.Kind == "":
		how = "runs"
	case f.Running:
		how = "runs, but does not work"
	case f.Kind != "":
		how = "does not start"
	default:
		how = "does not run"
	}
	text := string(f.Component) + " " + how
	if p := f.Holder; p != nil {
		return fmt.Sprintf("%s: its port %s is in use by %s (process %d)", text, p.Port, p.Name, p.PID)
	}
	if meaning := meanings[f.Kind]; meaning != "" {
		text += ": " + meaning
	}
	return text
}

// String reads `cp-2: etcd keeps crashing: its disk is full: "no space left on device"`.
func (f Finding) String() string {
	if f.Words == "" {
		return f.Host + ": " + f.What()
	}
	return f.Host + ": " + f.What() + `: "` + f.Words + `"`
}
