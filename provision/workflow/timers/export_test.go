package timers

// For the simulator tests, which cannot be in this package.
var (
	CopyCredentials = copyCredentials
)
