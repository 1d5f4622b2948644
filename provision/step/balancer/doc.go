// Package balancer configures HAProxy and keepalived. Drain takes a master out of
// the balancers, and ReadmitAfter puts it back.
//
// No drain has a fixed wait. It waits for a fact, such as an API server that has exited. The five seconds in which a
// stopping API server still serves are its own flag, from package timing.
package balancer
