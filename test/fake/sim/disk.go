package sim

import "time"

// Disk has the lasting troubles of a host's disk.
type Disk struct {
	// StaysReadOnly makes WaitForHosts break the disk instead of repairing it.
	StaysReadOnly bool
	// HashTakes is how long the host's etcd needs for HashKV, as with a large database.
	HashTakes time.Duration
	// StallsAt is the count of bytes at which all work on a database with weight stops for good; 0: never.
	StallsAt int64
}
