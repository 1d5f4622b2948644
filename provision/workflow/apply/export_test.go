package apply

// These names are for the simulator tests, which cannot be in this package.

const PreviousAuthentication = previousAuthentication
