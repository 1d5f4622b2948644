package timing

import (
	"testing"
	"time"
)

func TestRules(t *testing.T) {
	const (
		lease, leaseRenewal = 15 * time.Second, 2 * time.Second // Kubernetes' defaults
		externalCheck       = 2 * time.Second                   // what the manual asks of an external balancer
		etcdWait, etcdAsked = 2 * time.Second, time.Second      // how long and how often /readyz asks etcd
		allowedGap          = 5 * time.Second                   // drill's default
		repeats             = (ReadyChecksToFail - 1) * ReadyRetry
		markedDown          = CheckInterval + ReadyChecksToFail*ConnectTimeout + repeats
		unreachable         = CheckInterval + ChecksToFail*ReachTimeout + (ChecksToFail-1)*CheckRetry + AgentInterval
		stopped             = APIServerExit + EtcdExit + 4*ProcessExit
	)
	for _, r := range []struct {
		rule            string
		shorter, longer time.Duration
	}{
		{"HAProxy notices a stopping API server while it still serves", markedDown, ShutdownDelay},
		{"a local balancer notices it too", LocalReadyInterval + ConnectTimeout, ShutdownDelay},
		{"a dead master leaves any balancer within two seconds", unreachable, 2 * time.Second},
		{"a frozen API server leaves within the drill's limit", markedDown, allowedGap},
		{"only one of the checks in a row waits for etcd", CheckTimeout + repeats, etcdAsked},
		{"a master without etcd leaves within the drill's limit", etcdAsked + etcdWait + 2*CheckInterval + CheckTimeout + repeats, allowedGap},
		{"no balancer gives up on etcd before the API server does", etcdWait, ReadyChecksToFail*CheckTimeout + repeats},
		{"a check outlasts a pause, and the fast question to etcd", max(MaxAPIPause, FastEtcdReady), CheckTimeout},
		{"an external balancer has two checks to notice it", 2 * externalCheck, ShutdownDelay},
		{"an API server is not killed during its graceful shutdown", ShutdownDelay + WatchDrain, APIServerExit},
		{"a paused API server fails one health check at most", MaxAPIPause, 2*ConnectTimeout + ReadyRetry},
		{"a pause is acknowledged before it ends", PauseAckTimeout, MaxAPIPause},
		{"a drain outlasts a restart and its gate", stopped + RestartTimeout, DrainExpiry},
		{"a token outlasts its join", JoinTimeout, JoinTokenTTL},
		{"a live leader may miss one renewal", 2 * leaseRenewal, LeaseRenewalWindow},
		{"an upgrade notices a dead leader before its lease expires", LeaseRenewalWindow, lease},
		{"a lease is stale only after it has expired", lease, LeaseStale},
		{"a successor has time to take an expired lease", lease + leaseRenewal, LeaderTakeoverTimeout},
		{"etcd wants five heartbeats in an election timeout", 5 * FastHeartbeat, FastElection},
		{"a fast leader exits before its lease expires", FastRenewDeadline, FastLease},
		{"a fast leader survives the slowest election", 2*FastElection + FastRenewDeadline/2 + FastLeaseRetry, FastRenewDeadline},
		{"the wait for a connection has a range", MinConnectWait, MaxConnectWait},
		{"a slow login gets longer than a silent host", MaxConnectWait, LoginWait},
		{"status can query a host that connects late", MaxConnectWait, StatusHostBudget},
		{"status reports the timeouts of its queries", max(StatusHostBudget, StatusEtcdBudget), StatusBudget},
	} {
		if r.shorter >= r.longer {
			t.Errorf("broken rule: %s; %s must be less than %s", r.rule, r.shorter, r.longer)
		}
	}
}

func TestPolls(t *testing.T) {
	if got := Polls(7 * ExitPoll); got != "7" {
		t.Errorf("got %s polls, want 7", got)
	}
}
