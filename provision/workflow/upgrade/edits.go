package upgrade

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/masterfiles"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// editsOf returns what somebody has changed on a master since it was last written. The first answer is cached.
func (u *clusterUpgrade) editsOf(ctx context.Context, ih inventory.Host) ([]drift.Finding, error) {
	return u.edits.get(ih.Name, func() ([]drift.Finding, error) {
		h := u.On(ih.Name)
		manifests, err := drift.Manifests(ctx, h, u.Cluster, ih, true)
		if _, ran := errors.AsType[*host.RunError](err); ran { // the upgrade may be what repairs its kubeadm
			phase.Tell(ctx, "warning: did not look for edits of the manifests: "+err.Error())
		} else if err != nil {
			return nil, err
		}
		flags, err := drift.KubeletFlags(ctx, h, ih)
		config, failed := u.editedKubeletConfig(ctx, h)
		files, unread := u.editedMasterFiles(ctx, h)
		return slices.Concat(manifests, flags, config, files), cmp.Or(err, failed, unread)
	})
}

func (u *clusterUpgrade) editedMasterFiles(ctx context.Context, h host.Reader) ([]drift.Finding, error) {
	files, err := u.MasterFiles(ctx)
	if err != nil {
		return nil, err
	}
	return drift.MasterFiles(ctx, h, masterfiles.IndexOf(files))
}

func (u *clusterUpgrade) editedKubeletConfig(ctx context.Context, h host.Reader) ([]drift.Finding, error) {
	if u.rollout != nil { // see editsStay
		return nil, nil
	}
	config, _ := h.ReadFile(ctx, kubehost.KubeletConfig) // a missing one has no edits
	found := (&drift.Configs{Cluster: u.Cluster}).Beyond(kubehost.KubeletConfig, kubeadm.KubeletGroup, config)
	if len(found) == 0 {
		return nil, nil
	}
	ours, err := u.writtenByUs(ctx, func(documents []byte) (bool, error) {
		since, err := kubeadm.EditsSince(documents, kubeadm.KubeletGroup, config)
		return len(since) == 0, err
	})
	if ours {
		return nil, nil
	}
	return found, err
}

// mastersAgree refuses to overwrite manual edits on masters without consent. upgrade writes a master that
// is down all the same, since the edit may be why.
func (u *clusterUpgrade) mastersAgree() phase.Check {
	return phase.Check{Name: "the masters' manifests to agree with the inventory", Run: func(ctx context.Context) error {
		found, err := session.Gather(ctx, u.Session, u.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, _ host.Host) ([]drift.Finding, error) {
			return u.editsOf(ctx, ih)
		})
		if err != nil {
			return err
		}
		var refused []string
		for _, ih := range u.Cluster.ControlPlanes() {
			for _, f := range found[ih.Name] {
				switch due, err := u.needsUpgrade(ctx, ih); {
				case err != nil:
					return err
				case u.AcceptConfig || u.nodes[ih.Name].controlPlaneErr != nil && u.rollout == nil:
					phase.Tell(ctx, "will be overwritten on "+ih.Name+": "+f.String())
				case due || u.nodes[ih.Name].controlPlaneErr != nil:
					refused = append(refused, ih.Name+": "+f.String())
				default:
					phase.Tell(ctx, "left alone on "+ih.Name+": "+f.String())
				}
			}
		}
		if len(refused) == 0 {
			return nil
		}
		return phase.Final(&failure.ConflictError{
			What: "masters were edited by hand, and this run would undo that", Why: strings.Join(refused, "\n     "),
			Run: "add those lines to the inventory; or " + u.consentCommand() + " to overwrite the edits",
		})
	}}
}

// undoneEdits makes a master due for its edits alone, once the user has consented.
func (u *clusterUpgrade) undoneEdits(ctx context.Context, ih inventory.Host) (changes []phase.Change, _ error) {
	if !u.AcceptConfig {
		return nil, nil
	}
	found, err := u.editsOf(ctx, ih)
	for _, f := range found {
		changes = append(changes, phase.Change{Kind: phase.ChangeFile, Name: f.Where, Text: "loses its edits"})
	}
	return changes, err
}
