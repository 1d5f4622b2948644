package scenario

import (
	"github.com/ha-install/ha-install/test/fake/sim"
)

// teachDecay registers the scripts that read and repair what pods need on a node.
func teachDecay(w *sim.World) {
	w.Script("declared/live.sh", (*sim.Host).PodState)
	w.Script("decay/free.sh", (*sim.Host).FreeAddresses)
	w.Script("decay/reserve.sh", (*sim.Host).ReserveAddresses)
	w.Script("decay/bridge.sh", (*sim.Host).RaiseBridge)
	w.Talk("decay/ports.sh", (*sim.Host).MapPorts)
	w.StepScript("members/reset_runtime.sh", (*sim.Host).ResetRuntime)
}
