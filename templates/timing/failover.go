package timing

import "time"

// The timeouts of spec.failover: fast.
const (
	FastHeartbeat = 50 * time.Millisecond
	FastElection  = 500 * time.Millisecond

	// A controller manager or scheduler that cannot renew its lease within the deadline exits. A request
	// gets half of it, so one that etcd's election swallows can be repeated.
	FastLease         = 6 * time.Second
	FastRenewDeadline = 4 * time.Second
	FastLeaseRetry    = 500 * time.Millisecond

	// FastEtcdReady is how long an API server waits for its etcd before it reports not ready. It
	// repeats its last answer for half of that time, so no balancer can find out sooner by itself.
	FastEtcdReady = 500 * time.Millisecond
	// EtcdProbeInterval is the pause between a balancer's questions about that.
	EtcdProbeInterval = 250 * time.Millisecond
)

// How soon a dead node is given up, where our balancers cut the connections to a dead API server.
const (
	// NodeGrace outlasts a kubelet's 10 s between two renewals, one request that hangs for its limit of 10 s,
	// and an election of etcd.
	NodeGrace = 28 * time.Second
	// NodeMonitorPeriod adds to NodeGrace twice: until a renewal is seen, and until its age is.
	NodeMonitorPeriod = 2 * time.Second
	// UnreachableToleration is how long pods then stay. A Node that is only not ready keeps them for Kubernetes' 300 s.
	UnreachableToleration     = 60 * time.Second
	FastUnreachableToleration = 20 * time.Second
)
