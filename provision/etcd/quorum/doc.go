// Package quorum decides whether an etcd cluster has quorum (Assess) and whether an
// operation keeps it (Project). It talks to no host; package etcd gathers the
// Observation and acts.
//
// A cluster ID is not unique: reinstalling on the same hosts repeats it.
package quorum
