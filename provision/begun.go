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

// An operator who ends a first run, since an address in the inventory is wrong, runs
// the same command with another one. kubeadm keeps what it finds.

// asBegun refuses settings that the first master was not initialised with. There is an
// etcd then, and perhaps an API with objects in it.
func (a *apply) asBegun(ctx context.Context) error {
	if a.established || !a.exists || a.onto != nil {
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
		What: "a run that broke off has begun the cluster on " + a.first.Name + " with other settings",
		Why:  strings.Join(differ, "\n     "),
		Run:  "set these fields back; or ha-install reset INVENTORY, then apply again, which makes it anew",
	}
}

// documentOf is the one of a kind among several; nil for none.
func documentOf(documents []byte, kind string) []byte {
	for document := range bytes.SplitSeq(documents, []byte("---\n")) {
		if bytes.Contains(document, []byte("kind: "+kind+"\n")) {
			return document
		}
	}
	return nil
}

// madeByKubeadm is all that kubeadm makes before anything runs.
var madeByKubeadm = func() []string {
	paths := append([]string{kube.SuperAdminConf}, prepared...)
	for _, p := range prepared {
		if certificate, is := strings.CutSuffix(p, ".crt"); is {
			paths = append(paths, certificate+".key")
		}
	}
	return paths
}()

// outdated are the files that kubeadm has made on a host of another configuration,
// and that nobody relies on yet: neither etcd nor a kubelet was started there.
func (a *apply) outdated(ctx context.Context, ih inventory.Host, o kubeadm.Init) ([]string, error) {
	h, err := a.host(ih.Name)
	if err != nil {
		return nil, err
	}
	inUse := []string{etcdManifest, kube.KubeletConfig}
	if a.onto == nil { // else a backup's data are there before anything else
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

// dropOutdated moves aside what is outdated: kubeadm keeps what it finds.
func (a *apply) dropOutdated(ctx context.Context, ih inventory.Host, o kubeadm.Init) error {
	old, err := a.outdated(ctx, ih, o)
	if err != nil || len(old) == 0 {
		return err
	}
	h, err := a.host(ih.Name)
	if err != nil {
		return err
	}
	phase.Tell(ctx, ih.Name+": certificates and kubeconfigs that an earlier run has made with other settings are made anew")
	for _, path := range old {
		if _, err := h.MoveAside(ctx, path); err != nil {
			return err
		}
	}
	return nil
}
