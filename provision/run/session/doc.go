// Package session holds the connections to the hosts, the cluster lock and the
// journal. It runs a Workflow, or plans it over hosts that reject changes.
package session
