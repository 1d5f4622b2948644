package quorum

import (
	"fmt"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
)

const (
	// ElectionTimeout is etcd's default, which kubeadm keeps. Leader and term are stable once
	// they have not changed for this long.
	ElectionTimeout = time.Second

	// SampleLifetime is how long a Sample counts as evidence.
	SampleLifetime = 30 * time.Second

	// MinDead is how long a member must have been dead from every vantage
	// point before it may be removed as dead.
	MinDead = 2 * time.Minute

	// hungIsLost is how long a member with an open port must stay silent before its vote
	// counts as proven lost.
	hungIsLost = 10 * time.Second

	// QuotaWarn and QuotaRefuse are the fractions of the database quota at which we warn and
	// refuse changes.
	QuotaWarn   = 0.80
	QuotaRefuse = 0.95

	slowRead  = 100 * time.Millisecond // a linearizable read above this warns
	slowFsync = 10 * time.Millisecond  // a WAL fsync p99 above this warns
)

// crossings compares a member's figures with their thresholds.
func crossings(m Member) []Crossing {
	var cs []Crossing
	if m.Latency.Duration() > slowRead {
		cs = append(cs, Crossing{
			Subject: m.Name, What: "linearizable read", Value: m.Latency.Number(), Unit: "seconds", Warn: slowRead.Seconds(),
			Text: fmt.Sprintf("%s: a linearizable read took %s (warns above %s)", m.Name, ShortDuration(m.Latency), slowRead),
		})
	}
	if m.FsyncP99.Duration() > slowFsync {
		cs = append(cs, Crossing{
			Subject: m.Name, What: "WAL fsync p99", Value: m.FsyncP99.Number(), Unit: "seconds", Warn: slowFsync.Seconds(),
			Text: fmt.Sprintf("%s: the disk is slow: 99 %% of etcd's fsyncs take up to %s (warns above %s)", m.Name, ShortDuration(m.FsyncP99), slowFsync),
		})
	}
	if full := m.Fullness(); full >= QuotaWarn {
		cs = append(cs, Crossing{
			Subject: m.Name, What: "database over quota", Value: units.Ratio(full), Unit: "ratio", Warn: QuotaWarn, Refuse: QuotaRefuse, Refuses: full >= QuotaRefuse,
			Text: fmt.Sprintf("%s: the database fills %.0f %% of its quota (warns at %.0f %%, mutations are refused at %.0f %%): compact and defragment it", m.Name, full*100, QuotaWarn*100, QuotaRefuse*100),
		})
	}
	return cs
}

func writeCrossing(w *Write) Crossing {
	return Crossing{
		Subject: "cluster", What: "leased write", Value: w.Latency.Number(), Unit: "seconds", Warn: slowRead.Seconds(),
		Text: "the write probe took " + ShortDuration(w.Latency),
	}
}

// Fullness is the used fraction of the database quota; 0 if the quota is unknown.
func (m Member) Fullness() float64 { return fullness(m.DBSize, m.DBQuota) }

// Fullness is the used fraction of the database quota; 0 if the quota is unknown.
func (s Status) Fullness() float64 { return fullness(s.DBSize, s.DBQuota) }

func fullness(size, quota int64) float64 {
	if quota <= 0 {
		return 0
	}
	return float64(size) / float64(quota)
}
