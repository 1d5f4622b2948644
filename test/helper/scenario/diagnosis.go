package scenario

import (
	"github.com/ha-install/ha-install/test/fake/sim"
)

// teachDiagnosis registers the scripts that find out why a component is down.
func teachDiagnosis(w *sim.World) {
	w.Script("diagnose/last_words.sh", (*sim.Host).LastWords)
	w.Script("read/node_probe.sh", (*sim.Host).NodeProbe)
	w.Script("certs/whole_keys.sh", (*sim.Host).WholeKeys)
	w.Script("declared/kernel.sh", (*sim.Host).Switches)
	w.Script("declared/software.sh", (*sim.Host).Software)
	w.Script("hostfacts/next_boot_facts.sh", (*sim.Host).NextBoot)
	w.Script("drift/render.sh", (*sim.Host).RenderRecord)
}
