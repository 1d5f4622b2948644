package templates

import (
	"encoding/json"
	"net"
	"strconv"

	"github.com/ha-install/ha-install/inventory"
)

// The files of the watcher, which runs in LogService beside the recorder.
const (
	AlertsConfigPath    = "/etc/ha-install/alerts.json"
	AlertsReceiversPath = "/etc/ha-install/alerts-receivers.json"  // a list of AlertReceiver
	AlertsStatePath     = "/var/lib/ha-install/alerts-state.json"  // how its last round went, for status
	AlertsLedgerPath    = "/var/lib/ha-install/alerts-ledger.json" // what the receivers have been told
	AlertsTestedPath    = "/var/lib/ha-install/alerts-tested.json" // the receivers that have had this master's test
)

// AlertsConfig tells a master's watcher who it is. It takes the other hosts from the last applied inventory.
type AlertsConfig struct {
	Cluster string `json:"cluster"`
	Host    string `json:"host"`
	Address string `json:"address"`           // the host's internal one
	Metrics string `json:"metrics,omitempty"` // the "host:port" at which it serves them
}

// AlertReceiver is a receiver or the heartbeat, as a master reaches it.
type AlertReceiver struct {
	Name   string                `json:"name"`
	Format inventory.AlertFormat `json:"format,omitempty"` // "" for the heartbeat
	URL    string                `json:"url"`
	Proxy  string                `json:"proxy,omitempty"` // with its login
	CA     string                `json:"ca,omitempty"`    // in PEM; "" for the system's
}

// IsHeartbeat reports whether it gets calls instead of alerts.
func (r AlertReceiver) IsHeartbeat() bool { return r.Format == "" }

// AlertsFiles returns the files, other than the program, that a master needs to watch the cluster. labelled adds
// what SELinux needs; see BackupLabelFiles.
func AlertsFiles(c *inventory.Cluster, ih inventory.Host, receivers []AlertReceiver, labelled bool) ([]File, error) {
	config := AlertsConfig{Cluster: c.Metadata.Name, Host: ih.Name, Address: ih.IP().String()}
	if port := c.Spec.Alerts.MetricsPort; port != 0 {
		config.Metrics = net.JoinHostPort(config.Address, strconv.Itoa(port))
	}
	document, err := json.MarshalIndent(config, "", "  ")
	if err != nil {
		return nil, err
	}
	secrets, err := json.MarshalIndent(append([]AlertReceiver{}, receivers...), "", "  ")
	files := []File{
		{Path: AlertsReceiversPath, Mode: 0o600, Content: append(secrets, '\n'), Secret: true},
		{Path: AlertsConfigPath, Mode: 0o600, Content: append(document, '\n')},
		logUnit(),
	}
	if labelled {
		files = append(files, LogLabelFile())
	}
	return files, err
}

// NeedsLogService reports whether that unit has a job: the recorder, or the watcher.
func NeedsLogService(c *inventory.Cluster) bool {
	return c.Spec.Backup.Log || c.Spec.Alerts.NeedsWatcher()
}
