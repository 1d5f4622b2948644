package etcd

import "time"

// Single requests get short timeouts, to detect a hung member quickly. Without quorum, a
// linearizable request also hangs until its deadline.
const (
	DialTimeout = 2 * time.Second // one TCP connection with its TLS handshake
	CallTimeout = 5 * time.Second // one request

	// MaxAge is how old the last sample may be when we act on it.
	MaxAge = 10 * time.Second

	PreGateBudget  = 60 * time.Second // before a mutation
	JoinGateBudget = 8 * time.Minute  // after a join

	observeBudget = 6 * time.Second // a whole observation, whatever hangs
)
