package snapshot

// For the simulator tests, which cannot be in this package.
const (
	NoKeysWarning = noKeysWarning
)
