package timing

import (
	"strconv"
	"time"
)

const (
	// ShutdownDelay is how long a stopping API server keeps serving while /readyz fails,
	// before it sends GOAWAY. The balancer's health check (haproxy.cfg.tmpl) must notice
	// within this time. An external balancer has time for two checks, two seconds apart.
	ShutdownDelay = 5 * time.Second
	// WatchDrain is the period over which the server then closes its watches, so that clients do not
	// all reconnect at once. Without it, the server waits more than 60 s for them to end.
	WatchDrain = 4 * time.Second

	// APIServerExit is how long a host script waits for all of that before it kills the server.
	APIServerExit = 30 * time.Second
	// SpareClients is how long the balancers leave a stopping server's clients alone, while its host
	// answers. It covers the steps between the drain and the signal, and APIServerExit.
	SpareClients = 2 * time.Minute
	// EtcdExit is APIServerExit for etcd.
	EtcdExit = 10 * time.Second
	// ProcessExit is the limit for the other components, and for any process after SIGKILL.
	ProcessExit = 5 * time.Second
	// ExitPoll is how often a host script checks whether a process has exited.
	ExitPoll = 200 * time.Millisecond
)

// Polls returns d as a count of ExitPoll, for a host script.
func Polls(d time.Duration) string { return strconv.Itoa(int(d / ExitPoll)) }
