package recovery

// For the simulator tests, which cannot be in this package.
const (
	OfflineDir = offlineDir
)
