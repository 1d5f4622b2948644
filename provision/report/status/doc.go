// Package status reports on a cluster without changing it: health, members,
// certificates and versions.
//
// It works in turn through the packages below it: read asks the hosts, facts holds the answers, judge finds the
// problems and warnings, and advise names their causes, in order, each with its command. A new question to a host
// needs a check in read/host_checks.go, a place in its look, and a field in facts/host.go.
package status
