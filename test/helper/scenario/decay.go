package scenario

import (
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// teachDecay registers the scripts that read and repair what pods need on a node.
func teachDecay(w *sim.World) {
	w.Script(apply.PodStateScript, (*sim.Host).PodState)
	w.Script(apply.FreeAddressesScript, (*sim.Host).FreeAddresses)
	w.Script(apply.ReserveAddressesScript, (*sim.Host).ReserveAddresses)
	w.Script(apply.RaiseBridgeScript, (*sim.Host).RaiseBridge)
	w.Talk(apply.MapPortsScript, (*sim.Host).MapPorts)
	w.StepScript(members.ResetRuntimeScript, (*sim.Host).ResetRuntime)
}
