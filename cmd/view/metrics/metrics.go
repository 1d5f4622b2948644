// Package metrics writes a status in Prometheus' text format. The rules and the dashboard in
// cmd/docs/monitoring read it.
package metrics

import (
	"io"
	"maps"
	"slices"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

const prefix = "ha_install_"

// help describes every gauge. Users' rules depend on these names.
var help = map[string]string{
	"status_timestamp_seconds":             "When status ran.",
	"state":                                "1 for the overall verdict, 0 for the others.",
	"problems":                             "Problems that status names.",
	"etcd_voters":                          "Voting members of etcd.",
	"etcd_can_lose":                        "Voters that may fail without a loss of quorum; negative without quorum.",
	"etcd_alarms":                          "Alarms that etcd has raised.",
	"etcd_member_healthy":                  "Whether a member is healthy.",
	"etcd_database_bytes":                  "Size of a member's database.",
	"etcd_quota_bytes":                     "Size at which a member refuses writes.",
	"host_up":                              "Whether a host answers over SSH.",
	"vip_holders":                          "Hosts that hold the VIP.",
	"certificate_expiry_timestamp_seconds": "When a certificate expires.",
	"certificate_renewal_ok":               "Whether a master renews its certificates as the inventory asks.",
	"dns_ok":                               "Whether a node resolves names, and reaches the other nodes' pods.",
	"backup_failed":                        "Whether the timer, the last backup or a copy has failed on a master.",
	"backup_interval_seconds":              "Interval of scheduled backups.",
	"backup_timestamp_seconds":             "When the newest scheduled backup began; 0 without one.",
	"restorable_timestamp_seconds":         "The newest moment that a place can restore by itself; 0 if there is none, or if the place cannot be listed.",
	"log_timestamp_seconds":                "When the newest change that is safe in the log at a place was made; 0 without one.",
}

// gauges collects samples by name.
type gauges struct {
	cluster string
	samples map[string][]*dto.Metric
}

// set takes labels as pairs of name and value.
func (g gauges) set(name string, value float64, labels ...string) {
	m := &dto.Metric{Gauge: &dto.Gauge{Value: &value}}
	for pair := range slices.Chunk(append([]string{"cluster", g.cluster}, labels...), 2) {
		m.Label = append(m.Label, &dto.LabelPair{Name: &pair[0], Value: &pair[1]})
	}
	g.samples[name] = append(g.samples[name], m)
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Write prints the gauges of a status.
func Write(out io.Writer, st status.Status) error {
	g := gauges{st.Cluster, map[string][]*dto.Metric{}}
	g.set("status_timestamp_seconds", float64(st.At.Unix()))
	g.set("problems", float64(len(st.Problems)))
	for _, state := range []quorum.State{quorum.Pass, quorum.Degraded, quorum.NoQuorum, quorum.Split, quorum.Unknown} {
		g.set("state", truth(st.State == state), "state", string(state))
	}
	g.etcd(st.Quorum)
	g.hosts(st.Hosts)
	if st.DNS != nil {
		for _, n := range st.DNS.Nodes {
			g.set("dns_ok", truth(n.Err == "" && n.PodErr == "" && len(n.Unreached())+len(n.UnreachedOverIPv6()) == 0), "host", n.Name)
		}
	}
	if b := st.Backups; b != nil {
		newest := time.Unix(0, 0)
		if b.Newest != nil {
			newest = b.Newest.Time
		}
		g.set("backup_interval_seconds", b.Every.Duration().Seconds())
		g.set("backup_timestamp_seconds", float64(newest.Unix()))
		for _, p := range b.Places {
			g.set("restorable_timestamp_seconds", float64(max(p.Time.Unix(), 0)), "place", p.Place)
		}
	}
	for _, c := range st.ChangeLog {
		g.set("log_timestamp_seconds", float64(max(c.Time.Unix(), 0)), "place", c.Place)
	}
	for _, name := range slices.Sorted(maps.Keys(g.samples)) {
		family := &dto.MetricFamily{Name: new(prefix + name), Help: new(help[name]), Type: dto.MetricType_GAUGE.Enum(), Metric: g.samples[name]}
		if _, err := expfmt.MetricFamilyToText(out, family); err != nil {
			return err
		}
	}
	return nil
}

func (g gauges) etcd(v quorum.Verdict) {
	if v.Voters > 0 { // otherwise no member has answered, and the numbers mean nothing
		g.set("etcd_voters", float64(v.Voters))
		g.set("etcd_can_lose", float64(v.CanLose))
		g.set("etcd_alarms", float64(len(v.Alarms)))
	}
	for _, m := range v.Members {
		member := []string{"host", m.Name, "id", m.ID.String()} // a name can appear twice during a replacement
		g.set("etcd_member_healthy", truth(m.Healthy), member...)
		if m.DBQuota > 0 {
			g.set("etcd_database_bytes", float64(m.DBSize), member...)
			g.set("etcd_quota_bytes", float64(m.DBQuota), member...)
		}
	}
}

func (g gauges) hosts(hosts []facts.Host) {
	holders := 0.0
	for _, h := range hosts {
		g.set("host_up", truth(h.SSH == facts.OK), "host", h.Name, "role", string(h.Role))
		holders += truth(h.HoldsVIP)
		for _, c := range h.Certificates {
			g.set("certificate_expiry_timestamp_seconds", float64(c.NotAfter.Unix()), "host", h.Name, "file", c.File)
		}
		if c := h.KubeletServing; c != nil {
			g.set("certificate_expiry_timestamp_seconds", float64(c.NotAfter.Unix()), "host", h.Name, "file", c.File)
		}
		if h.Schedule != nil {
			g.set("backup_failed", truth(h.Schedule.Failed()), "host", h.Name)
		}
		if r := h.Renewal; r != nil {
			g.set("certificate_renewal_ok", truth(r.Trouble == ""), "host", h.Name)
		}
	}
	if slices.ContainsFunc(hosts, func(h facts.Host) bool { return h.Balances }) {
		g.set("vip_holders", holders)
	}
}
