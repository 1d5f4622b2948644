package provision

// rebuild replaces the etcd data on the masters of its session with that of one
// snapshot. Its methods are the steps; restore and recover choose their order.
type rebuild struct {
	*apply
	source restoreSource
	seen   map[string]masterSeen // by host, as the run found them
	note   restoreNote
	// goesOn is the note of a restore to finish without some of its masters. The masters of
	// the session form a quorum of the new cluster.
	goesOn *restoreNote
}
