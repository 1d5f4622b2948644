package provision

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// An operator may interrupt the first apply, correct an address in the inventory, and
// apply again. kubeadm would then reuse the files that it generated for the old settings.

// asBegun rejects immutable settings that differ from those of an interrupted kubeadm
// init. By then etcd exists and may hold objects.
func (a *apply) asBegun(ctx context.Context) error {
	if a.established || !a.exists || a.backupSecrets != nil {
		return nil
	}
	h, err := a.host(a.first.Name)
	if err != nil {
		return err
	}
	begun, err := h.ReadFile(ctx, kube.InitConfig)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	wanted, err := a.documents(a.first, kubeadm.Init{})
	if err != nil {
		return err
	}
	var differ []string
	for kind, fields := range map[string][]fixedField{
		"ClusterConfiguration": fixed,
		"InitConfiguration":    {{"localAPIEndpoint.advertiseAddress", "the address of " + a.first.Name}},
	} {
		of, err := differentSettings(documentOf(begun, kind), documentOf(wanted, kind), fields)
		if err != nil {
			return onHost(a.first.Name, err)
		}
		differ = append(differ, of...)
	}
	if len(differ) == 0 {
		return nil
	}
	slices.Sort(differ)
	return &ConflictError{
		What: "an interrupted run initialised the cluster on " + a.first.Name + " with other settings",
		Why:  strings.Join(differ, "\n     "),
		Run:  "set these fields back; or ha-install reset INVENTORY, then apply again, which recreates the cluster",
	}
}

// documentOf returns the YAML document of the given kind, or nil.
func documentOf(documents []byte, kind string) []byte {
	for document := range bytes.SplitSeq(documents, []byte("---\n")) {
		if bytes.Contains(document, []byte("kind: "+kind+"\n")) {
			return document
		}
	}
	return nil
}

// madeByKubeadm lists the files that kubeadm generates before it starts any component.
var madeByKubeadm = func() []string {
	paths := append([]string{kube.SuperAdminConf}, prepared...)
	for _, p := range prepared {
		if certificate, is := strings.CutSuffix(p, ".crt"); is {
			paths = append(paths, certificate+".key")
		}
	}
	return paths
}()

// outdated lists the files that kubeadm generated from a different configuration. It
// returns none once etcd or the kubelet has started on the host, as they are then in use.
func (a *apply) outdated(ctx context.Context, ih inventory.Host, o kubeadm.Init) ([]string, error) {
	h, err := a.host(ih.Name)
	if err != nil {
		return nil, err
	}
	inUse := []string{etcdManifest, kube.KubeletConfig}
	if a.backupSecrets == nil { // a restore writes the data first, so it does not mean that etcd started
		inUse = append(inUse, etcdMember)
	}
	seen, err := h.Stat(ctx, slices.Concat(inUse, madeByKubeadm)...)
	there := func(path string) bool { _, ok := seen[path]; return ok }
	if err != nil || len(seen) == 0 || slices.ContainsFunc(inUse, there) {
		return nil, err
	}
	documents, err := a.documents(ih, o)
	if err != nil {
		return nil, err
	}
	of, err := h.ReadFile(ctx, kube.InitConfig)
	if err == nil && bytes.Equal(of, documents) {
		return nil, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(madeByKubeadm), func(path string) bool { return !there(path) }), nil
}

// dropOutdated moves stale certificates and kubeconfigs aside, or kubeadm would reuse them.
func (a *apply) dropOutdated(ctx context.Context, ih inventory.Host, o kubeadm.Init) error {
	old, err := a.outdated(ctx, ih, o)
	if err != nil || len(old) == 0 {
		return err
	}
	h, err := a.host(ih.Name)
	if err != nil {
		return err
	}
	phase.Tell(ctx, ih.Name+": regenerating certificates and kubeconfigs that an earlier run created with other settings")
	for _, path := range old {
		if _, err := h.MoveAside(ctx, path); err != nil {
			return err
		}
	}
	return nil
}
