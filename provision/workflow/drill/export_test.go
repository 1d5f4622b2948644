package drill

// These names are for the simulator tests, which cannot be in this package.

const (
	DrillNamespace = drillNamespace
	SteadyWrites   = steadyWrites
)
