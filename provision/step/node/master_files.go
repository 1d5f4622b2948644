package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/masterfiles"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/inputs"
)

// MasterFiles returns the files of spec.masterFiles, read once per run. A repair must work from whatever machine
// is at hand, so one that this machine lacks comes from the backup or from a master.
func (k *Kit) MasterFiles(ctx context.Context) (files []host.File, _ error) {
	const key = "master files"
	if known, is := k.renderCache.Load(key); is {
		return known.([]host.File), nil
	}
	for i, f := range k.Cluster.Spec.MasterFiles {
		content, err := inputs.MasterFile(k.Session, f)
		if errors.Is(err, fs.ErrNotExist) {
			if held := k.heldMasterFile(ctx, f.Path()); len(held) > 0 {
				inputs.HideSecretsOf(held)
				content, err = held, nil
			}
		}
		if err != nil {
			field := fmt.Sprintf("spec.masterFiles[%d].source", i)
			return nil, inventory.Join(k.Cluster.Issue(field, err.Error(), "put the file on this machine"))
		}
		files = append(files, masterfiles.File(f.Path(), content))
	}
	files = slices.Clip(files)
	k.renderCache.Store(key, files)
	return files, nil
}

// heldMasterFile returns nil if neither the backup nor a master in service has the file.
func (k *Kit) heldMasterFile(ctx context.Context, file string) []byte {
	if k.StartsFromBackup() {
		return k.BackupSecrets.archived[file]
	}
	running, _ := k.SplitByInService(k.Connected(k.Cluster.ControlPlanes()))
	for _, ih := range running {
		if content, err := k.On(ih.Name).ReadFile(ctx, file); err == nil {
			return content
		}
	}
	return nil
}

// masterFilesOf returns the files of spec.masterFiles that a host may get without a restart. A master in service
// only gets back those that it has lost: a changed one comes in its turn, which proves it.
func (k *Kit) masterFilesOf(ctx context.Context, ih inventory.Host) ([]host.File, error) {
	if ih.Role != inventory.RoleControlPlane || len(k.Cluster.Spec.MasterFiles) == 0 {
		return nil, nil
	}
	files, err := k.MasterFiles(ctx)
	if err != nil || !k.Facts[ih.Name].Marker.Established {
		return masterfiles.WithIndex(files), err
	}
	h := k.On(ih.Name)
	index, err := masterfiles.Read(ctx, h)
	if err != nil || len(index) == 0 {
		return nil, err
	}
	seen, err := h.Stat(ctx, index.Paths()...)
	return slices.DeleteFunc(slices.Clone(files), func(f host.File) bool {
		return seen[f.Path].Size > 0 || index.Sum(f.Path) != hostfiles.Sum(f)
	}), err
}

// masterFileInputs is one input of a saved plan for all files, because a single one may be a guessable secret.
func (k *Kit) masterFileInputs() (contents [][]byte) {
	for _, f := range k.Cluster.Spec.MasterFiles {
		content, _ := inputs.MasterFile(k.Session, f) // the steps that need it report its error
		contents = append(contents, content)
	}
	return contents
}
