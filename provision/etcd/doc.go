// Package etcd proves quorum. It works in three layers: Members gathers an
// Observation from every member over its host's own connection, Assess and
// Project decide (pure, no I/O), and the methods of Members act.
package etcd

import "time"

// The timeouts and thresholds of the gate. Single requests get short timeouts, to detect a
// hung member quickly.
const (
	DialTimeout = 2 * time.Second // one TCP connection with its TLS handshake
	CallTimeout = 5 * time.Second // one request

	// ElectionTimeout is etcd's default, which kubeadm keeps. Leader and term are stable once
	// they have not changed for this long.
	ElectionTimeout = time.Second

	// MaxAge is how old the last sample may be when we act on it.
	MaxAge = 10 * time.Second

	// MinDead is how long a member must have been dead from every vantage
	// point before it may be removed as dead.
	MinDead = 2 * time.Minute

	PreGateBudget     = 60 * time.Second // before a mutation
	JoinGateBudget    = 8 * time.Minute  // after a join
	RestartGateBudget = 5 * time.Minute  // after one static pod's restart

	// hungIsLost is how long a member with an open port must stay silent before its vote
	// counts as proven lost.
	hungIsLost = 10 * time.Second

	// QuotaWarn and QuotaRefuse are the fractions of the database quota at which we warn and
	// refuse changes.
	QuotaWarn   = 0.80
	QuotaRefuse = 0.95

	slowRead       = 100 * time.Millisecond // a linearizable read above this warns
	hashTimeout    = 60 * time.Second       // HashKV reads the whole database
	observeBudget  = 6 * time.Second        // a whole observation, whatever hangs
	sampleLifetime = 30 * time.Second
)
