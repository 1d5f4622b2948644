package timing

import "time"

// Gate timeouts, which count from the last progress. A join gets longer than a restart: it starts all control plane components
// for the first time.
const (
	JoinTimeout    = 8 * time.Minute
	RestartTimeout = 5 * time.Minute
)

// JoinTokenTTL bounds one join. The token is deleted after the join, so the TTL matters
// only if the installer dies.
const JoinTokenTTL = 20 * time.Minute
