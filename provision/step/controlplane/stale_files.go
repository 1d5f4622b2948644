package controlplane

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// kubeadmGeneratedFiles lists the files that kubeadm generates before it starts any component.
var kubeadmGeneratedFiles = func() []string {
	paths := append([]string{kubehost.SuperAdminConf}, layout.MasterCredentials...)
	for _, p := range layout.MasterCredentials {
		if certificate, is := strings.CutSuffix(p, ".crt"); is {
			paths = append(paths, certificate+".key")
		}
	}
	return paths
}()

// StaleKubeadmFiles lists the files that kubeadm generated from a different configuration. It
// returns none once etcd or the kubelet has started on the host, as they are then in use.
func StaleKubeadmFiles(ctx context.Context, k *node.Kit, ih inventory.Host, o kubeadm.Init) ([]string, error) {
	h := k.On(ih.Name)
	inUse := []string{layout.EtcdManifest, kubehost.KubeletConfig}
	if !k.StartsFromBackup() { // a restore writes the data first, so it does not mean that etcd started
		inUse = append(inUse, layout.EtcdMemberDir)
	}
	seen, err := h.Stat(ctx, slices.Concat(inUse, kubeadmGeneratedFiles)...)
	there := func(path string) bool { _, ok := seen[path]; return ok }
	if err != nil || len(seen) == 0 || slices.ContainsFunc(inUse, there) {
		return nil, err
	}
	documents, err := k.Documents(ctx, ih, o)
	if err != nil {
		return nil, err
	}
	of, err := h.ReadFile(ctx, kubehost.InitConfig)
	if err == nil && bytes.Equal(of, documents) && !ofOldCA(ctx, k, h) {
		return nil, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(kubeadmGeneratedFiles), func(path string) bool { return !there(path) }), nil
}

// moveStaleKubeadmFiles moves stale certificates and kubeconfigs aside, or kubeadm would
// reuse them.
func moveStaleKubeadmFiles(ctx context.Context, k *node.Kit, ih inventory.Host, o kubeadm.Init) error {
	old, err := StaleKubeadmFiles(ctx, k, ih, o)
	if err != nil || len(old) == 0 {
		return err
	}
	phase.Tell(ctx, ih.Name+": regenerating certificates and kubeconfigs that an earlier run created with other settings")
	for _, path := range old {
		if _, err := k.On(ih.Name).MoveAside(ctx, path); err != nil {
			return err
		}
	}
	return nil
}

// ofOldCA reports whether a master was prepared before the CAs of a rotation took over.
func ofOldCA(ctx context.Context, k *node.Kit, h host.Reader) bool {
	r := k.Admission().Rotation
	if r == nil || !r.Finishing {
		return false
	}
	chain, _ := h.ReadFile(ctx, kubehost.PKIDir+"/apiserver.crt") // kubeadm makes that one first
	return r.OfOldCA(chain)
}
