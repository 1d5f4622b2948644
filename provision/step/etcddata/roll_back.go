package etcddata

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/state"
)

var rollBackScript = shell.Script(scripts, "etcddata/roll_back.sh", shell.Values{"KEPT_MARK": state.KeptMark})

// RollBackMaster restarts a master with its old data, and moves the abandoned new data aside. A
// master without old data stays stopped: its member would have forgotten its votes.
func (r *Rebuild) RollBackMaster(ih inventory.Host, n state.RestoreNote, m state.Master) phase.Phase {
	return phase.Phase{
		Name: "take-back", Host: ih.Name,
		Do: func(ctx context.Context) error {
			h := r.On(ih.Name)
			mark := ""
			if !m.Data || n.CreatedDataOn(m) {
				if err := r.clearMember(ctx, ih, h, m); err != nil {
					return err
				}
				if mark = n.OldDataToken(m); mark == "" {
					return nil
				}
			}
			return system.RunAll(ctx, h, []string{"sh", "-c", rollBackScript, "sh", layout.ParkedManifestDir, mark})
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			if !n.HasOldData(m) {
				return []phase.Change{{
					Kind: phase.ChangeFile, Name: layout.EtcdMemberDir,
					Text: "of the cluster that is given up: moved aside. There are none of before: the master is to be replaced",
				}}, nil
			}
			return []phase.Change{{
				Kind: phase.ChangeStart, Name: "the control plane",
				Text: "as it was: what it was stopped for is given up",
			}}, nil
		},
	}
}

// clearMember stops the control plane and moves its etcd data aside, so the old data can
// return.
func (r *Rebuild) clearMember(ctx context.Context, ih inventory.Host, h host.Host, m state.Master) error {
	if m.Stopped() != nil || m.Kubelet {
		if err := r.stopControlPlane(ctx, ih); err != nil {
			return err
		}
	}
	return hostfiles.MoveAside(ctx, h, layout.EtcdMemberDir)
}
