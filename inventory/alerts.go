package inventory

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// Alerts says whom the masters tell when something fails.
type Alerts struct {
	// Who gets a message when a fault lasts, and another when it ends. Default: nobody.
	Receivers []Receiver `json:"receivers,omitempty"`
	// A URL that one master calls each minute while all is well. A service behind it can then tell you
	// when the whole cluster is gone. Default: none.
	Heartbeat *Heartbeat `json:"heartbeat,omitempty"`
	// The TCP port on which each master serves its metrics to Prometheus, on its internal address, over
	// plain HTTP and without a login. Default: the masters serve none.
	MetricsPort int `json:"metricsPort,omitempty"`
}

// Receiver is a server to which the masters post their alerts.
type Receiver struct {
	// The name by which messages and status refer to it, a DNS label such as on-call.
	Name string `json:"name"`
	// The form of the messages.
	Format AlertFormat `json:"format"`
	// A file whose first line is the URL, which is a secret. It may contain a login. The path is relative
	// to the inventory, or starts with ~/.
	URLFile string `json:"urlFile"`
	// A file with the CA certificates that verify the server. The path is relative to the inventory, or
	// starts with ~/. Default: the CAs of the master's system.
	CAFile string `json:"caFile,omitempty"`
}

// Heartbeat is a server that expects a call each minute.
type Heartbeat struct {
	// A file whose first line is the URL, which is a secret. The path is relative to the inventory, or
	// starts with ~/.
	URLFile string `json:"urlFile"`
	// A file with the CA certificates that verify the server. The path is relative to the inventory, or
	// starts with ~/. Default: the CAs of the master's system.
	CAFile string `json:"caFile,omitempty"`
}

// AlertFormat is the form in which a receiver gets alerts.
type AlertFormat string

// The formats.
const (
	// AlertsAlertmanager is version 2 of the API of Prometheus' Alertmanager.
	AlertsAlertmanager AlertFormat = "alertmanager"
	// AlertsSlack is a text for an incoming webhook of Slack, or of a chat that accepts the same.
	AlertsSlack AlertFormat = "slack"
	// AlertsJSON is an object for a program of your own.
	AlertsJSON AlertFormat = "json"
)

// HeartbeatName stands for the heartbeat among the names of receivers.
const HeartbeatName = "heartbeat"

// NeedsWatcher reports whether the masters have to watch the cluster.
func (a Alerts) NeedsWatcher() bool {
	return len(a.Receivers) > 0 || a.Heartbeat != nil || a.MetricsPort != 0
}

func (v *validator) alerts() {
	const urlHint = "name a file whose first line is the URL"
	a := v.c.Spec.Alerts
	for i, r := range a.Receivers {
		at := fmt.Sprintf("spec.alerts.receivers[%d]", i)
		if v.required(at+".name", r.Name, "name the receiver, for example on-call") {
			v.label(at+".name", r.Name)
			if r.Name == HeartbeatName || slices.ContainsFunc(a.Receivers[:i], func(other Receiver) bool { return other.Name == r.Name }) {
				v.err(at+".name", strictyaml.Quote(r.Name)+" is taken", "give each receiver a name of its own, other than "+HeartbeatName)
			}
		}
		if v.required(at+".format", string(r.Format), "want one of alertmanager, slack, json") {
			oneOf(v, at+".format", r.Format, AlertsAlertmanager, AlertsSlack, AlertsJSON)
		}
		v.urlFile(at+".urlFile", r.URLFile, urlHint)
	}
	if a.Heartbeat != nil {
		v.urlFile("spec.alerts.heartbeat.urlFile", a.Heartbeat.URLFile, urlHint)
	}
	v.metricsPort()
}

// urlFile does not quote a URL that stands in the place of the file.
func (v *validator) urlFile(path, file, hint string) {
	if v.required(path, file, hint) && strings.Contains(file, "://") {
		v.err(path, "is a URL, which would make the inventory a secret", hint)
	}
}

func (v *validator) metricsPort() {
	const path, hint = "spec.alerts.metricsPort", "use a free port, for example 2377"
	port, lb := v.c.Spec.Alerts.MetricsPort, v.c.Spec.LoadBalancer
	balances := lb.Mode == BalancerMasters
	balanced := port == v.c.Spec.Endpoint.Port || slices.ContainsFunc(lb.Frontends, func(f Frontend) bool { return f.Port == port })
	switch {
	case port == 0:
	case port < 0 || port > 65535:
		v.err(path, fmt.Sprint(port, " is not a port"), hint)
	case masterPorts[port] != "":
		v.err(path, fmt.Sprintf("%d is taken by %s", port, masterPorts[port]), hint)
	case balances && balanced:
		v.err(path, fmt.Sprintf("%d is taken by HAProxy", port), hint)
	}
}
