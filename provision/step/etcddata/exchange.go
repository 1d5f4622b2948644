package etcddata

import (
	"context"
	"embed"
	"fmt"
	"strconv"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
)

//go:embed *.sh
var scripts embed.FS

var unpackScript = shell.Script(scripts, "etcddata/unpack.sh", shell.Values{"RESTORE_MARK": state.RestoreMark})

var stopControlPlaneScript = shell.Script(scripts, "etcddata/stop_control_plane.sh", shell.Values{
	"STOP_PROCESS": controlplane.StopProcessFunctions,
})

var markKeptScript = shell.Script(scripts, "etcddata/mark_kept.sh", shell.Values{"KEPT_MARK": state.KeptMark})
var swapDataScript = shell.Script(scripts, "etcddata/swap_data.sh", nil)

// Unpack builds the new member's data beside the current data.
func (r *Rebuild) Unpack(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "unpack", Host: ih.Name,
		Done: func(context.Context) (bool, error) {
			return r.HasNewData(ih) || r.Seen[ih.Name].Unpacked == r.Note.Token, nil
		},
		Do: func(ctx context.Context) error {
			// etcdutl reads the data twice: to copy it, and to compare the copy's checksum.
			work := ferry.Work{What: "etcdutl on " + ih.Name + " unpacks the snapshot", Files: kubehost.EtcdDir + "/restore-", Bytes: 2 * r.Source.Size}
			return work.Follow(ctx, r.On(ih.Name), func(ctx context.Context) error {
				return r.runDetached(ctx, ih, "restore-unpack", unpackScript, r.Source.hostPath(),
					r.Note.Token, ih.Name, r.Note.Cluster, layout.PeerURL(ih), strconv.FormatInt(r.Note.Bump, 10))
			})
		},
		Gate: []phase.Check{r.FactsCheck(ih, "the new data of "+ih.Name, func(f state.RestoreFacts) error {
			if f.Token != r.Note.Token && f.Unpacked != r.Note.Token {
				return fmt.Errorf("found no data from this restore")
			}
			return nil
		})},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRun, Name: "etcdutl",
			Text: "makes the data of a new member beside those of now; nothing has stopped until then",
		}),
	}
}

// Stop stops a master's control plane. The next stage starts only when all masters have
// stopped, so no old member serves alongside the new cluster.
func (r *Rebuild) Stop(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "stop", Host: ih.Name,
		Done: func(context.Context) (bool, error) {
			m := r.Seen[ih.Name]
			return r.onNewData(ih) || m.Stopped() == nil && !m.Kubelet, nil
		},
		Do:   func(ctx context.Context) error { return r.stopControlPlane(ctx, ih) },
		Gate: []phase.Check{r.oldIsStopped(ih)},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRestart,
			Name: "kubelet, API server, controller-manager, scheduler, etcd",
			Text: "stopped until etcd has its new data; pods go on",
		}),
	}
}

func (r *Rebuild) stopControlPlane(ctx context.Context, ih inventory.Host) error {
	return r.runDetached(ctx, ih, "restore-stop", stopControlPlaneScript,
		layout.ParkedManifestDir, layout.EtcdArgument(ih), layout.APIArgument(ih))
}

// oldIsStopped checks that no component of the old cluster runs on a master.
func (r *Rebuild) oldIsStopped(ih inventory.Host) phase.Check {
	return r.FactsCheck(ih, "the control plane of "+ih.Name+" to be stopped", func(f state.RestoreFacts) error {
		if f.Token == r.Note.Token { // anything running belongs to the new cluster
			return f.CheckRestored(r.Note.Token)
		}
		return f.Stopped()
	})
}

// SwapData moves the old data aside and the new data into place.
func (r *Rebuild) SwapData(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "exchange", Host: ih.Name,
		Done:  func(context.Context) (bool, error) { return r.HasNewData(ih), nil },
		Needs: []phase.Check{r.oldIsStopped(ih)},
		Do: func(ctx context.Context) error {
			h := r.On(ih.Name)
			if !r.Note.CreatedDataOn(r.Seen[ih.Name]) { // otherwise the original data is already aside
				if err := system.RunAll(ctx, h, []string{"sh", "-c", markKeptScript, "sh", r.Note.Token}); err != nil {
					return err
				}
			}
			if err := hostfiles.MoveAside(ctx, h, layout.EtcdMemberDir); err != nil {
				return err
			}
			return system.RunAll(ctx, h, []string{"sh", "-c", swapDataScript, "sh", r.Note.Token})
		},
		Gate: []phase.Check{r.NewDataInPlace(ih)},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeFile, Name: layout.EtcdMemberDir,
			Text: "those of now are moved aside, never deleted; the new ones take their place",
		}),
	}
}

// NewDataInPlace checks that a master has the new data and runs no etcd on other data.
func (r *Rebuild) NewDataInPlace(ih inventory.Host) phase.Check {
	return r.FactsCheck(ih, "the new data of "+ih.Name+" to be in place", func(f state.RestoreFacts) error {
		return f.CheckRestored(r.Note.Token)
	})
}
