package reboot

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
)

// scriptFile is not in /run or /tmp, which are often mounted without the right to execute.
const scriptFile = layout.StateDir + "/owed/reboot-script"

func (o Options) scriptSum() string { return fmt.Sprintf("%x", sha256.Sum256(o.Script)) }

func (o Options) owesScript(t state.RebootTurn) bool {
	return o.Script != nil && t.Script != o.scriptSum()
}

// runScript runs the user's script while the host is out of service. A run that is killed before it has
// recorded the success runs the script again.
func (r *rollingReboot) runScript(ih inventory.Host) controlplane.Turn {
	t, h := r.hostTurn("script", ih), r.On(ih.Name)
	t.Done = func(context.Context) (bool, error) { return !r.owesScript(*r.turn(ih)), nil }
	t.Prepare = func(ctx context.Context) error {
		if _, err := h.Upload(ctx, host.File{Path: scriptFile, Mode: 0o700, Content: r.Script, Secret: true}); err != nil {
			return err
		}
		return r.discountReboots(ctx, ih)
	}
	t.Change = func(ctx context.Context, _ bool) error {
		if err := kubehost.RunStep(ctx, h, "script", phase.Sayer(ctx), "env", "HA_INSTALL_HOST="+ih.Name, "HA_INSTALL_ROLE="+string(ih.Role), scriptFile); err != nil {
			return err
		}
		if err := system.RunAll(ctx, h, []string{"rm", "-f", scriptFile}); err != nil {
			return err
		}
		r.turn(ih).Script = r.scriptSum()
		return r.writeRecord(ctx)
	}
	t.Explain = explain(phase.ChangeRun, "your script", fmt.Sprintf("as root, while the host is out of service (SHA-256 %.12s)", r.scriptSum()))
	return t
}
