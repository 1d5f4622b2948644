package upgrade

// These names are for the simulator tests, which cannot be in this package.

type Upgrade = clusterUpgrade

var (
	NewUpgrade             = newUpgrade
	MasterGate             = (*clusterUpgrade).masterGate
	InvalidatesCheckpoints = (*clusterUpgrade).invalidatesCheckpoints
)

const (
	StepUpgrade       = stepUpgrade
	StepWorker        = stepWorker
	APIServerCertPath = apiServerCertPath
)
