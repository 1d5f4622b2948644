package scenario

import (
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// teachDiagnosis registers the scripts that find out why a component is down.
func teachDiagnosis(w *sim.World) {
	w.Script(status.LastWordsScript, (*sim.Host).LastWords)
	w.Script(status.NodeProbeScript, (*sim.Host).NodeProbe)
	w.Script(status.WholeKeysScript, (*sim.Host).WholeKeys)
	w.Script(status.KernelScript, (*sim.Host).Switches)
	w.Script(status.SoftwareScript, (*sim.Host).Software)
	w.Script(hostfacts.NextBootScript, (*sim.Host).NextBoot)
	w.Script(status.RenderScript, (*sim.Host).RenderRecord)
}
