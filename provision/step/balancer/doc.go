// Package balancer configures HAProxy and keepalived. Drain takes a master out of
// the balancers, and Readmit puts it back.
package balancer
