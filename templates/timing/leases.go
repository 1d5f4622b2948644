package timing

import "time"

// LeaseRenewalWindow is a generous bound for a live leader to renew its lease. It renews every
// 2 s, and the lease lasts 15 s. Without a leader, a drain evicts pods that Services
// still route to.
const LeaseRenewalWindow = 6 * time.Second

// LeaseStale is the age at which a lease counts as expired. The default lease lasts 15 s.
const LeaseStale = 20 * time.Second

// LeaderTakeoverTimeout is how long a component may take to replace a dead leader. The lease lasts 15 s.
const LeaderTakeoverTimeout = 25 * time.Second
