package timing

import "time"

// HAProxy's TCP check, which finds a master that is gone. The master's kernel answers it, however busy
// the API server is. Changing a check reloads every balancer on the next apply.
const (
	// CheckInterval is the pause after a check that passed, CheckRetry after one that failed.
	CheckInterval = 450 * time.Millisecond
	CheckRetry    = 100 * time.Millisecond
	// ReachTimeout limits the check, which takes one round trip.
	ReachTimeout = 300 * time.Millisecond
	// ChecksToFail is how many failures in a row mark a server down and cut its clients.
	ChecksToFail = 3
	// AgentInterval is how often HAProxy passes the result on to the API's backend.
	AgentInterval = 200 * time.Millisecond
)

// HAProxy's question for /readyz, which also repeats after CheckInterval.
const (
	// ConnectTimeout limits the connection and TLS handshake of a check.
	ConnectTimeout = 450 * time.Millisecond
	// CheckTimeout limits the wait for the answer. An API server asks its etcd for one check a second,
	// and waits up to 2 s; other checks get the last result at once. A check that waited as long would
	// be the next to ask again. With this limit, the repeats get that result, so a slow etcd fails
	// one check, and only one that has been silent for 2 s fails them all.
	CheckTimeout = 700 * time.Millisecond
	// ReadyChecksToFail is ChecksToFail for this question. A busy API server misses several
	// in a row. If that cut its clients, they would overload the next one, until none is left.
	// Sending clients to servers that are down is no way out: nothing would cut them again.
	ReadyChecksToFail = 8
	// ReadyRetry is the pause after a failure. It is short, so that only timeouts take long to add up.
	ReadyRetry = 20 * time.Millisecond
)

// The same question for a cluster's only master. Its clients have nowhere else to go, so cutting them
// only adds their handshakes and lists to its load.
const (
	// SoleReadyInterval is the pause between two questions, and the time that one may take.
	SoleReadyInterval = 4 * time.Second
	// SoleReadyRetry is the pause after a failure, so that errors too take seconds to add up.
	SoleReadyRetry = time.Second
)

// API servers are paused while etcd's leadership moves, so that no write is dropped.
const (
	// PauseAckTimeout limits how long the scripts may take to acknowledge a pause or resume.
	PauseAckTimeout = 150 * time.Millisecond
	// MaxAPIPause is when a paused API server resumes by itself: before a second balancer health
	// check could fail.
	MaxAPIPause = 500 * time.Millisecond
)

// DrainExpiry is when a balancer cancels a drain by itself. It outlasts a restart and its
// gate. Early expiry is harmless, because health checks still apply.
const DrainExpiry = RestartTimeout + 5*time.Minute

// A local balancer's question for /readyz, which every node asks.
const (
	// LocalFewNodes is how many nodes may ask for /readyz as often as a balancer with a VIP does.
	// Together they then ask less often than 200 nodes at LocalReadyInterval.
	LocalFewNodes = 20
	// LocalReadyInterval is the pause between two such questions in a larger cluster. Each costs an
	// API server more than a millisecond.
	LocalReadyInterval = 4 * time.Second
	// LocalChecksToFail is ReadyChecksToFail for that question, which may also take LocalReadyInterval.
	LocalChecksToFail = 2
	// LocalDownInterval is the pause while the API server is down.
	LocalDownInterval = 2 * time.Second
)
