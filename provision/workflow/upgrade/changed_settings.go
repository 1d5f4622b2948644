package upgrade

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/masterfiles"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// A difference from the inventory is a change if we wrote the running value, or if the inventory's value is new.
// Any other difference is an edit by hand. That starts no rollout, and stops one that would overwrite it.

// difference is how a ConfigMap or a node differs from the inventory.
type difference struct {
	changed []string // fields of the inventory, and files
	edited  []string
}

// nodeDifference is that of a node.
type nodeDifference struct {
	difference
	begun       bool // a rollout has not ended since it began here
	interrupted bool // in the middle of the node's turn
	upgrading   bool // an upgrade has staged programs
	down        bool // a component of a master
}

// The sections of the inventory.
const (
	clusterSection = "spec.kubeadm.clusterConfiguration."
	kubeletSection = "spec.kubeadm.kubeletConfiguration."
	proxySection   = "spec.kubeadm.kubeProxyConfiguration."
)

// errUnreadable marks a configuration that does not parse. Asking again would not help.
var errUnreadable = errors.New("cannot be compared with the inventory")

// NoteSettings notes what ReadRollout asks a node that has the inventory's settings.
func NoteSettings(ctx context.Context, q *look.Questions, c *inventory.Cluster, ih inventory.Host) {
	q.Paths = append(q.Paths, signsOfRollout(c)...)
	q.Files = append(q.Files, kubehost.KubeletConfig, kubeletflags.File, kubeletflags.PendingFile)
	if ih.Role == inventory.RoleControlPlane {
		_, _ = staticpod.Read(ctx, q, ih)
		q.Files = append(q.Files, layout.SettingsFile, apiServerCertPath, masterfiles.IndexPath)
	}
}

func signsOfRollout(c *inventory.Cluster) []string {
	return []string{rolloutMark, layout.UpgradeMarkerFile, versionStageDir(c)}
}

// storedDifferences are those of kubeadm's three ConfigMaps.
type storedDifferences struct {
	cluster, kubelet, proxy difference
	version                 string // in kubeadm-config
	clusterConfig           []byte
	kubeletConfig           []byte
}

func (u *clusterUpgrade) compareConfigMaps(ctx context.Context) (s storedDifferences, _ error) {
	var errs [3]error
	var reads sync.WaitGroup
	reads.Go(func() {
		s.kubeletConfig, s.kubelet, errs[1] = u.compareComponent(ctx, node.KubeletConfigMap, kubeletSection)
	})
	reads.Go(func() { _, s.proxy, errs[2] = u.compareComponent(ctx, node.KubeProxyConfigMap, proxySection) })
	errs[0] = u.compareClusterConfig(ctx, &s)
	reads.Wait()
	return s, cmp.Or(errs[:]...)
}

func (u *clusterUpgrade) compareClusterConfig(ctx context.Context, s *storedDifferences) error {
	cm, err := session.FetchConfigMap(ctx, u.Session, layout.KubeadmConfigMap)
	if err != nil {
		return err
	}
	s.clusterConfig = []byte(cm.Data[layout.KubeadmConfigKey])
	s.version = versionIn(s.clusterConfig)
	paths, err := drift.ControlPlane(u.Cluster, s.clusterConfig)
	if err != nil {
		return fmt.Errorf("the ConfigMap %s %w: %w", layout.KubeadmConfigMap, errUnreadable, err)
	}
	ours := func(documents []byte) (bool, error) { return kubeadm.MatchesDocuments(documents, s.clusterConfig) }
	s.cluster, err = u.classify(ctx, below(clusterSection, paths), ours, func(documents []byte) (bool, error) {
		left, err := drift.ControlPlane(u.Cluster, documents)
		return len(left) == 0, err
	})
	return err
}

// compareComponent also returns the ConfigMap's configuration. A cluster may do without kube-proxy.
func (u *clusterUpgrade) compareComponent(ctx context.Context, m node.ComponentConfig, section string) ([]byte, difference, error) {
	cm, err := session.FetchConfigMap(ctx, u.Session, m.ConfigMap)
	if apierrors.IsNotFound(err) {
		return nil, difference{}, nil
	}
	if err != nil {
		return nil, difference{}, err
	}
	running := []byte(cm.Data[m.Key])
	paths, err := kubeadm.PendingPaths(u.Cluster, m.Group, running)
	if err != nil {
		return nil, difference{}, fmt.Errorf("the ConfigMap %s %w: %w", m.ConfigMap, errUnreadable, err)
	}
	d, err := u.classify(ctx, below(section, paths), gave(m.Group, running, paths), func(documents []byte) (bool, error) {
		given, err := kubeadm.ComponentOf(documents, m.Group)
		if err != nil {
			return false, err
		}
		left, err := kubeadm.PendingPaths(u.Cluster, m.Group, given)
		return len(left) == 0, err
	})
	return running, d, err
}

// matcher asks a question of kubeadm's documents from an earlier run.
type matcher = func(documents []byte) (bool, error)

// gave matches the documents from which a running configuration has its values in these fields.
func gave(group string, running []byte, paths []string) matcher {
	return func(documents []byte) (bool, error) {
		given, err := kubeadm.ComponentOf(documents, group)
		return err == nil && kubeadm.HasValuesOf(group, running, given, paths), err
	}
}

// classify sorts a ConfigMap's differing fields. current matches documents that have the inventory's values.
func (u *clusterUpgrade) classify(ctx context.Context, fields []string, ours, current matcher) (difference, error) {
	if len(fields) == 0 {
		return difference{}, nil
	}
	if is, err := u.writtenByUs(ctx, ours); is || err != nil {
		return difference{changed: fields}, err
	}
	if known, err := u.writtenByUs(ctx, current); known || err != nil {
		return difference{edited: fields}, err
	}
	return difference{changed: fields, edited: fields}, nil
}

func below(section string, paths []string) (fields []string) {
	for _, path := range paths {
		fields = append(fields, section+path)
	}
	return fields
}

// compareNode reads all at once. stored waits for the ConfigMaps.
func (u *clusterUpgrade) compareNode(ctx context.Context, ih inventory.Host, stored func() storedDifferences) (d nodeDifference, _ error) {
	h := u.On(ih.Name)
	var errs [4]error
	var reads sync.WaitGroup
	var flags kubeletflags.State
	var ofMaster []string
	reads.Go(func() { flags, errs[0] = kubeletflags.Read(ctx, h, ih) })
	reads.Go(func() { d.difference, errs[1] = u.compareKubelet(ctx, h, stored) })
	if ih.Role == inventory.RoleControlPlane {
		reads.Go(func() { ofMaster, d.down, errs[2] = u.compareMaster(ctx, ih, stored) })
	}
	var seen map[string]host.FileInfo
	seen, errs[3] = h.Stat(ctx, signsOfRollout(u.Cluster)...)
	reads.Wait()
	_, d.begun = seen[rolloutMark]
	_, d.interrupted = seen[layout.UpgradeMarkerFile]
	_, d.upgrading = seen[versionStageDir(u.Cluster)]
	d.changed = slices.Concat(ofMaster, d.changed, below("spec.hosts["+ih.Name+"].", flags.Changes()))
	return d, cmp.Or(errs[:]...)
}

// compareKubelet compares a node's copy of the common configuration.
func (u *clusterUpgrade) compareKubelet(ctx context.Context, h host.Reader, stored func() storedDifferences) (difference, error) {
	config, err := system.ReadOptional(ctx, h, kubehost.KubeletConfig)
	if len(config) == 0 {
		return difference{}, err
	}
	paths, err := kubeadm.PendingPaths(u.Cluster, kubeadm.KubeletGroup, config)
	if err != nil || len(paths) == 0 { // status names a damaged file
		return difference{}, nil
	}
	fields, common := below(kubeletSection, paths), stored()
	if kubeadm.HasValuesOf(kubeadm.KubeletGroup, config, common.kubeletConfig, paths) {
		return common.kubelet, nil
	}
	if ours, err := u.gaveKubelet(ctx, config, paths); ours || err != nil {
		return difference{changed: fields}, err
	}
	return difference{changed: common.kubelet.changed, edited: fields}, nil
}

// gaveKubelet reports whether a kubelet has its values in these fields from an earlier run.
func (u *clusterUpgrade) gaveKubelet(ctx context.Context, config []byte, paths []string) (bool, error) {
	for _, ih := range u.Cluster.ControlPlanes() {
		former, err := formerKubeletConfigs(ctx, u.On(ih.Name))
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(former, func(given string) bool {
			return kubeadm.HasValuesOf(kubeadm.KubeletGroup, config, []byte(given), paths)
		}) {
			return true, nil
		}
	}
	return u.writtenByUs(ctx, gave(kubeadm.KubeletGroup, config, paths))
}

// compareMaster returns what a master's components lack, and whether one is down.
func (u *clusterUpgrade) compareMaster(ctx context.Context, ih inventory.Host, stored func() storedDifferences) ([]string, bool, error) {
	h := u.On(ih.Name)
	var errs [5]error
	var reads sync.WaitGroup
	var fields, names, files, rewritten []string
	reads.Go(func() { fields, errs[0] = u.compareDocuments(ctx, h, stored) })
	reads.Go(func() { names, errs[1] = missingSANs(ctx, h, kubeadm.ExtraSANs(u.Cluster)) })
	reads.Go(func() { files, errs[2] = u.changedMasterFiles(ctx, h) })
	reads.Go(func() { rewritten, errs[3] = u.rewrittenByApply(ctx, ih) })
	var m staticpod.Master
	m, errs[4] = staticpod.Read(ctx, h, ih)
	reads.Wait()
	for _, name := range names {
		fields = append(fields, clusterSection+"apiServer.certSANs["+name+"]")
	}
	rewritten = slices.DeleteFunc(rewritten, func(file string) bool {
		return !bytes.Contains(m.Manifests["kube-apiserver"].Content, []byte("="+file))
	})
	if len(m.Differences()) > 0 {
		files = append(files, kubehost.ManifestDir)
	}
	return slices.Concat(fields, files, rewritten, m.UnreadFiles()), len(m.Down()) > 0, cmp.Or(errs[:]...)
}

// compareDocuments returns the fields in which a master was given other settings than the inventory's.
func (u *clusterUpgrade) compareDocuments(ctx context.Context, h host.Reader, stored func() storedDifferences) ([]string, error) {
	documents, err := system.ReadOptional(ctx, h, layout.SettingsFile)
	if err != nil {
		return nil, err
	}
	if paths, err := drift.ControlPlane(u.Cluster, documents); len(documents) > 0 && err == nil {
		return below(clusterSection, paths), nil
	}
	return stored().cluster.changed, nil // the first master has made the ConfigMap
}

// changedMasterFiles returns the paths of spec.masterFiles that a master's components do not run with.
func (u *clusterUpgrade) changedMasterFiles(ctx context.Context, h host.Reader) ([]string, error) {
	files, err := u.MasterFiles(ctx)
	if err != nil {
		return nil, err
	}
	index, err := masterfiles.Read(ctx, h)
	return index.Changes(masterfiles.IndexOf(files)), err
}

// rewrittenByApply returns the files that apply is about to replace, and that an API server reads only when it starts.
func (u *clusterUpgrade) rewrittenByApply(ctx context.Context, ih inventory.Host) ([]string, error) {
	h, files, err := node.Files(ctx, u.Kit, ih)
	files = slices.DeleteFunc(files, func(f host.File) bool {
		return f.Path != templates.AuditPolicyPath && f.Path != templates.AdmissionConfigPath
	})
	if err != nil || len(files) == 0 {
		return nil, err
	}
	return hostfiles.Differing(ctx, h, files)
}

// formerKubeletsFile has the earlier contents of the ConfigMap kubelet-config. A worker that has missed a change
// still has one of them, and nothing else tells that from an edit.
const (
	formerKubeletsFile = appliedConfigDir + "/former-kubelets.yaml"
	maxFormerKubelets  = 20
	documentSeparator  = "\n---\n"
)

func formerKubeletConfigs(ctx context.Context, h host.Reader) ([]string, error) {
	content, err := system.ReadOptional(ctx, h, formerKubeletsFile)
	if len(content) == 0 {
		return nil, err
	}
	return strings.Split(string(content), documentSeparator), nil
}

// keepKubeletConfig adds the ConfigMap kubelet-config to that file on every master, if it is about to change.
func (u *clusterUpgrade) keepKubeletConfig(ctx context.Context) error {
	cm, err := session.FetchConfigMap(ctx, u.Session, node.KubeletConfigMap.ConfigMap)
	if err != nil {
		return err
	}
	config := cm.Data[node.KubeletConfigMap.Key]
	if paths, err := kubeadm.PendingPaths(u.Cluster, kubeadm.KubeletGroup, []byte(config)); err != nil || len(paths) == 0 {
		return err
	}
	return u.Each(ctx, u.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
		all, err := formerKubeletConfigs(ctx, h)
		if err != nil {
			return err
		}
		all = append(slices.DeleteFunc(all, func(known string) bool { return known == config }), config)
		content := strings.Join(all[max(0, len(all)-maxFormerKubelets):], documentSeparator)
		_, err = h.Upload(ctx, host.File{Path: formerKubeletsFile, Mode: 0o600, Content: []byte(content)})
		return err
	})
}
