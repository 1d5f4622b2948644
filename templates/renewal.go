package templates

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/inventory"
)

// Paths and units for the automatic renewal of certificates on a master. The service runs
// BackupProgram, which both timers share.
const (
	RenewalConfigPath = "/etc/ha-install/renewal.json"
	RenewalTimer      = "hainstall-renew.timer"
	RenewalService    = "hainstall-renew.service"
	RenewalStatePath  = "/var/lib/ha-install/renewal-state.json" // result of the last run
	// BallastPath reserves space for a repair. The timer makes the file, and a run that locks a full host deletes it.
	BallastPath = "/var/lib/ha-install/ballast"

	renewalLabelPath = systemdDir + RenewalService + ".d/15-ha-install-enterprise.conf"
)

// RenewalConfig tells a master how to renew its certificates, and when to defragment its etcd member.
type RenewalConfig struct {
	Cluster  string        `json:"cluster"`
	Host     string        `json:"host"`
	Address  string        `json:"address"` // the host's internal one
	Lifetime time.Duration `json:"lifetimeNanoseconds"`
	Window   string        `json:"window,omitempty"` // in UTC; see window.Parse
	// NoRenewal means that the timer is there only to defragment. A file without it renews, as it always did.
	NoRenewal        bool   `json:"noRenewal,omitempty"`
	DefragmentWindow string `json:"defragmentWindow,omitempty"` // like Window; "" defragments only near the quota
}

// NeedsRenewalTimer reports whether the inventory gives that timer anything to do.
func NeedsRenewalTimer(c *inventory.Cluster) bool {
	return c.Spec.Certificates.AutoRenew || c.Spec.Etcd.DefragmentWindow != ""
}

// RenewalConfigOf returns a master's configuration.
func RenewalConfigOf(c *inventory.Cluster, ih inventory.Host) RenewalConfig {
	return RenewalConfig{
		Cluster: c.Metadata.Name, Host: ih.Name, Address: ih.IP().String(), Lifetime: c.CertificateLifetime(), Window: c.Spec.Certificates.Window,
		NoRenewal: NeedsRenewalTimer(c) && !c.Spec.Certificates.AutoRenew, DefragmentWindow: c.Spec.Etcd.DefragmentWindow,
	}
}

// RenewalMargins are the times before its expiry at which a certificate gets attention.
type RenewalMargins struct {
	Along   time.Duration // it is renewed together with another that is due
	Due     time.Duration // it is renewed in the master's next turn
	Overdue time.Duration // status warns that it was not
	Urgent  time.Duration // it is renewed at once
}

// MarginsFor returns the margins for a lifetime. For a year or more they are 182, 121, 91 and 36
// days. So four weekly windows pass before a warning, and status has not yet asked for certs renew
// when a renewal becomes urgent.
func MarginsFor(lifetime time.Duration) RenewalMargins {
	whole := min(lifetime, 365*24*time.Hour)
	return RenewalMargins{Along: whole / 2, Due: whole / 3, Overdue: whole / 4, Urgent: whole / 10}
}

// Tick is how often a master checks whether a renewal is due.
func (c RenewalConfig) Tick() time.Duration {
	return tickFor(MarginsFor(c.Lifetime).Due)
}

// RenewalFiles returns the files, other than the program, that a master needs to renew its
// certificates. labelled adds what SELinux needs; see BackupLabelFiles.
func RenewalFiles(config RenewalConfig, labelled bool) ([]File, error) {
	document, err := json.MarshalIndent(config, "", "  ")
	files := []File{
		{Path: RenewalConfigPath, Mode: 0o600, Content: append(document, '\n')},
		{Path: systemdDir + RenewalService, Mode: 0o644, Content: fmt.Appendf(nil, renewalService, BackupProgram, RenewalConfigPath)},
		{Path: systemdDir + RenewalTimer, Mode: 0o644, Content: timerUnit("Looks whether certificates are due for renewal", config.Tick())},
	}
	if labelled {
		files = append(files, File{Path: renewalLabelPath, Mode: 0o644, Content: BackupLabelFiles()[0].Content})
	}
	return files, err
}

// RenewalUnits are the paths of the unit files, and of the service's drop-in for SELinux.
func RenewalUnits() []string {
	return []string{systemdDir + RenewalTimer, systemdDir + RenewalService, renewalLabelPath}
}

// Unlike a backup, a renewal has the usual priority: it holds the host's lock, which needs its
// heartbeats in time.
const renewalService = `[Unit]
Description=Renews the certificates of this master, in its turn
Documentation=https://github.com/ha-install/ha-install
After=time-sync.target
StartLimitIntervalSec=0

[Service]
Type=oneshot
ExecStart=%s certs turn --config %s
UMask=0077
NoNewPrivileges=yes
OOMScoreAdjust=1000
TimeoutStartSec=15min
SyslogLevel=notice
LogLevelMax=notice
`
