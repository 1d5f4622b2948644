package restore

// For the simulator tests, which cannot be in this package.
var (
	SnapshotFillsQuota = snapshotFillsQuota
)
