package gate

import "time"

// Gate timeouts. A join gets longer than a restart: it starts all control plane components
// for the first time.
const (
	JoinTimeout    = 8 * time.Minute
	RestartTimeout = 5 * time.Minute
)
