// Package session holds the connections to the hosts, the cluster lock and the
// journal. It runs a Workflow, or plans it over hosts that reject changes.
//
// A step takes a Session, or a node.Kit if it needs software, secrets or the survey. On hands it a host,
// WithAPI an API server, and Gather asks many hosts at once.
package session
