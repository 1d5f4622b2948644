package status

import (
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/report/status/read"
)

// The scripts that read a host.
const (
	// HostProbeScript prints a host's clock, boot, disks and certificates.
	HostProbeScript = read.HostProbeScript
	// CertificatesScript prints certificates, and when the processes that load them have started.
	CertificatesScript = read.CertificatesScript
	// ScheduleStatusScript prints the state of one of a master's timers.
	ScheduleStatusScript = read.ScheduleStatusScript
)

var (
	// NodeProbeScript prints the state of the file systems that hold a node's data.
	NodeProbeScript = read.NodeProbeScript
	// LastWordsScript prints the end of the logs of the components that its arguments name.
	LastWordsScript = diagnose.Script
)

// The scripts that compare a host with its declaration.
var (
	KernelScript   = declared.KernelScript
	SoftwareScript = declared.SoftwareScript
	RenderScript   = drift.RenderScript
)
