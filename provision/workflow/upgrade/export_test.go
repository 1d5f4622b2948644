package upgrade

import (
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
)

// These names are for the simulator tests, which cannot be in this package.

type Upgrade = clusterUpgrade

// MasterGate returns the checks that follow a master's upgrade.
func MasterGate(u *Upgrade, ih inventory.Host) []phase.Check { return u.upgradeMaster(ih)[0].Gate }

var (
	NewUpgrade             = newUpgrade
	InvalidatesCheckpoints = (*clusterUpgrade).invalidatesCheckpoints
)

const (
	StepUpgrade       = stepUpgrade
	StepWorker        = stepWorker
	APIServerCertPath = apiServerCertPath
)
