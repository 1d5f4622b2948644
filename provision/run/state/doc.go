// Package state reads and writes what ha-install keeps on a host: the ownership marker, and the masters'
// records, which records.go lists. They are stored formats, which every later release must open. It also
// probes a master's data and static pods to see how far a restore got.
package state
