package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// A kubelet checkpoints its CPU and memory manager policies and, with a static policy,
// its resources. It does not start if its settings contradict the checkpoint.
var (
	managerPolicyFields = []string{"cpuManagerPolicy", "memoryManagerPolicy"}
	reservationFields   = []string{"cpuManagerPolicyOptions", "kubeReserved", "systemReserved", "reservedSystemCPUs", "reservedMemory", "evictionHard"}
)

// invalidatesCheckpoints reports whether the inventory invalidates a kubelet's checkpoints, or
// may do so unseen. mayReserve is true after an interrupted upgrade, and if the node's own settings change.
func (u *clusterUpgrade) invalidatesCheckpoints(ctx context.Context, h host.Reader, mayReserve bool) (bool, error) {
	config, err := system.ReadOptional(ctx, h, kubehost.KubeletConfig)
	if config == nil {
		return false, err
	}
	static := strings.Contains(strings.ToLower(string(config)), "managerpolicy: static")
	fields, err := kubeadm.PendingChanges(u.Cluster, kubeadm.KubeletGroup, config)
	return static && mayReserve || slices.ContainsFunc(fields, func(field string) bool {
		field = field[:strings.IndexAny(field, ".:")]
		return slices.Contains(managerPolicyFields, field) || static && slices.Contains(reservationFields, field)
	}), err
}

// unpinMode returns the second argument of the shell function unpin for a host.
func (u *clusterUpgrade) unpinMode(ih inventory.Host) string {
	if u.nodes[ih.Name].staleCheckpoints {
		return "all"
	}
	return "others"
}

var unpinFunction = shell.Script(scripts, "upgrade/unpin.sh", nil)

// pendingSettings returns the inventory settings that a node at the target version still
// lacks: for its kubelet and, on a master, its static pods.
func (u *clusterUpgrade) pendingSettings(ctx context.Context, ih inventory.Host) ([]phase.Change, error) {
	h := u.On(ih.Name)
	kubelet, err := h.ReadFile(ctx, kubehost.KubeletConfig)
	if err != nil {
		return nil, err
	}
	fields, err := kubeadm.PendingChanges(u.Cluster, kubeadm.KubeletGroup, kubelet)
	if err != nil {
		return nil, failure.OnHost(ih.Name, fmt.Errorf("%s: %w", kubehost.KubeletConfig, err))
	}
	pending := u.nodes[ih.Name].ownChanges()
	if len(fields) > 0 {
		pending = append(pending, phase.Change{Kind: phase.ChangeFile, Name: kubehost.KubeletConfig, Text: strings.Join(fields, "; ")})
	}
	if ih.Role != inventory.RoleControlPlane {
		return pending, nil
	}
	onMaster, err := u.pendingOnMaster(ctx, ih, h)
	edits, failed := u.undoneEdits(ctx, ih)
	files, unread := u.pendingMasterFiles(ctx, h)
	return slices.Concat(pending, onMaster, files, edits), failure.OnHost(ih.Name, cmp.Or(err, failed, unread))
}

// pendingMasterFiles returns the changes of spec.masterFiles. Their content may be secret.
func (u *clusterUpgrade) pendingMasterFiles(ctx context.Context, h host.Reader) (pending []phase.Change, _ error) {
	paths, err := u.changedMasterFiles(ctx, h)
	for _, path := range paths {
		change := phase.Change{Kind: phase.ChangeFile, Name: path, Withheld: phase.WithheldSecret}
		if !slices.ContainsFunc(u.Cluster.Spec.MasterFiles, func(f inventory.MasterFile) bool { return f.Path() == path }) {
			change = phase.Change{Kind: phase.ChangeClean, Name: path, Text: "deleted: the inventory no longer has this file"}
		}
		pending = append(pending, change)
	}
	return pending, err
}

// pendingOnMaster returns what a master's certificate, manifests and processes lack.
func (u *clusterUpgrade) pendingOnMaster(ctx context.Context, ih inventory.Host, h host.Reader) ([]phase.Change, error) {
	documents, err := u.staticPodDocuments(ctx, h)
	if err != nil {
		return nil, err
	}
	is, err := kubeadm.ControlPlaneSettings(documents)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", layout.SettingsFile, err)
	}
	pending, err := u.pendingSANs(ctx, h, documents)
	if err != nil {
		return nil, err
	}
	document, err := u.wantedConfig(documents)
	if err != nil {
		return nil, err
	}
	wanted, err := kubeadm.ControlPlaneSettings(document)
	if err != nil {
		return nil, err
	}
	if d := inventoryDiff(string(is), string(wanted)); d != "" {
		pending = append(pending, phase.Change{Kind: phase.ChangeFile, Name: kubehost.ManifestDir, Diff: d})
	}
	m, err := staticpod.Read(ctx, h, ih)
	for _, difference := range m.Differences() {
		pending = append(pending, phase.Change{Kind: phase.ChangeReload, Name: kubehost.ManifestDir, Text: difference})
	}
	for _, component := range inventory.StaticPods {
		manifest, known := m.Manifests[component]
		if known && u.Outage() == nil && kubeadm.LacksProbes(u.Cluster, manifest.Pod.Spec.Containers[0]) { // they alone are not worth an outage
			pending = append(pending, phase.Change{Kind: phase.ChangeFile, Name: staticpod.Path(component), Text: "probes that leave time for a large database"})
		}
	}
	for _, path := range m.UnreadFiles() {
		pending = append(pending, phase.Change{Kind: phase.ChangeReload, Name: path, Text: "changed since the API server started"})
	}
	return pending, err
}

// pendingSANs returns the names that a master's API server certificate gains and loses. documents
// are those from which it was made.
func (u *clusterUpgrade) pendingSANs(ctx context.Context, h host.Reader, documents []byte) (pending []phase.Change, err error) {
	added, err := missingSANs(ctx, h, kubeadm.ExtraSANs(u.Cluster))
	if err != nil {
		return nil, err
	}
	if len(added) > 0 {
		pending = append(pending, phase.Change{Kind: phase.ChangeCertificate, Name: apiServerCertPath, Text: "also for " + strings.Join(added, ", ")})
	}
	removed, err := drift.RemovedSANs(u.Cluster, documents)
	if len(removed) > 0 {
		pending = append(pending, phase.Change{Kind: phase.ChangeCertificate, Name: apiServerCertPath, Text: "no longer for " + strings.Join(removed, ", ")})
	}
	return pending, err
}

const apiServerCertPath = kubehost.PKIDir + "/apiserver.crt"

// missingSANs returns the names that a master's API server certificate does not cover.
func missingSANs(ctx context.Context, h host.Reader, names []string) ([]string, error) {
	if len(names) == 0 {
		return nil, nil
	}
	serving, err := system.ReadCertificate(ctx, h, apiServerCertPath)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return serving.VerifyHostname(name) == nil }), nil
}

// staticPodDocuments returns kubeadm's configuration from which a master's static pods were written.
func (u *clusterUpgrade) staticPodDocuments(ctx context.Context, h host.Reader) ([]byte, error) {
	documents, err := h.ReadFile(ctx, layout.SettingsFile)
	if !errors.Is(err, fs.ErrNotExist) {
		return documents, err
	}
	running, _, err := u.clusterConfigs(ctx)
	return []byte(running.document), err
}

// The kubeadm documents from which the cluster's ConfigMaps were last written, on the
// master that wrote them: one file for kubeadm and the kubelets, and one per addon.
const (
	appliedConfigDir  = kubehost.ConfigDir + "/stored"
	appliedConfigFile = layout.StoredConfigFile
)

// writtenByUs reports whether a ConfigMap matches, according to made, documents that we gave
// kubeadm. If so, it has no manual edits and the inventory may change it. The documents
// of the original ConfigMaps are on every master that joined.
func (u *clusterUpgrade) writtenByUs(ctx context.Context, made func(documents []byte) (bool, error)) (bool, error) {
	for _, ih := range u.Cluster.ControlPlanes() {
		for _, path := range []string{appliedConfigFile, appliedConfigDir + "/" + kube.KubeProxy + ".yaml", layout.SettingsFile, kubehost.InitConfig} {
			documents, err := u.On(ih.Name).ReadFile(ctx, path)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return false, err
			}
			// Documents that no longer parse, such as those of a removed API, prove nothing.
			if ours, err := made(documents); err == nil && ours {
				return true, nil
			}
		}
	}
	return false, nil
}

// pendingFields returns the fields of a ConfigMap that differ from the inventory.
func (u *clusterUpgrade) pendingFields(ctx context.Context, of node.ComponentConfig) ([]string, error) {
	cm, err := session.FetchConfigMap(ctx, u.Session, of.ConfigMap)
	if err != nil {
		return nil, err
	}
	pending, err := kubeadm.PendingChanges(u.Cluster, of.Group, []byte(cm.Data[of.Key]))
	if err != nil {
		return nil, fmt.Errorf("ConfigMap %s: %w", of.ConfigMap, err)
	}
	return pending, nil
}

// inventoryDiff is a unified diff of two texts, "" when they are equal.
func inventoryDiff(is, wanted string) string {
	return udiff.Unified("the cluster", "the inventory", is, wanted)
}

// wantedConfig returns the ClusterConfiguration that replaces the one in these documents. A rollout keeps their etcd.
func (u *clusterUpgrade) wantedConfig(documents []byte) ([]byte, error) {
	tag := u.EtcdTag()
	if u.rollout != nil {
		had, err := kubeadm.EtcdIn(documents)
		if err != nil {
			return nil, err
		}
		tag = had.Tag
	}
	return kubeadm.Init{EtcdExisting: true, EtcdTag: tag}.ClusterConfiguration(u.Cluster)
}

// storedConfig is what kubeadm-config holds.
type storedConfig struct {
	document, version, comparable string
	annotations                   map[string]string
}

// clusterConfigs returns the cluster's ClusterConfiguration and, in comparable form, the
// inventory's.
func (u *clusterUpgrade) clusterConfigs(ctx context.Context) (running storedConfig, wanted string, err error) {
	cm, err := session.FetchConfigMap(ctx, u.Session, layout.KubeadmConfigMap)
	if err != nil {
		return running, "", err
	}
	running.document, running.annotations = cm.Data[layout.KubeadmConfigKey], cm.Annotations
	is, err := kubeadm.ComparableConfiguration([]byte(running.document))
	if err != nil {
		return running, "", fmt.Errorf("ConfigMap %s: %w", layout.KubeadmConfigMap, err)
	}
	running.version = versionIn([]byte(running.document))
	running.comparable = string(is)
	document, err := u.wantedConfig([]byte(running.document))
	if err != nil {
		return running, "", err
	}
	want, err := kubeadm.ComparableConfiguration(document)
	return running, string(want), err
}

// versionIn returns the release that a ClusterConfiguration names.
func versionIn(document []byte) string {
	for line := range strings.Lines(string(document)) {
		if v, ok := strings.CutPrefix(line, "kubernetesVersion: "); ok {
			return strings.TrimSpace(v)
		}
	}
	return ""
}
