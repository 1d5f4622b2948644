package node

import (
	"context"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// Kit holds what hosts are made from: the software, the secrets, and what a survey
// found. Steps that install or change a host take it; those that only talk to the
// cluster take the session.
type Kit struct {
	*session.Session
	Bundle  *bundle.Bundle        // narrowed to the first node; nil when the software is preinstalled, or not needed
	Secrets *Secrets              // filled by the phase "secrets"
	Addons  []*addonsource.Source // set by apply
	// BackupSecrets are the keys that new hosts must get to read a backup's data. See StartsFromBackup.
	BackupSecrets *Secrets
	Facts         map[string]HostFacts // by host
	MovedFrom     []string             // the former addresses of hosts; set by migrate addresses
	renderCache   sync.Map             // cache of kubeadm documents and network manifests
	// Upgrades is set by upgrade, which also gives the hosts in service the versions of the software.
	Upgrades bool
	StartingPoint
	prediction
}

// Open returns a kit with the inventory's software. Every host must be reachable.
func Open(ctx context.Context, s *session.Session) (*Kit, error) {
	if err := s.RequireAll(); err != nil {
		return nil, err
	}
	b, err := inputs.Software(ctx, s)
	if b != nil {
		s.Defer(func() { _ = b.Close() }) // it was only read
	}
	k := &Kit{Session: s, Bundle: b}
	if err == nil {
		_, err = k.NetworkChart(ctx) // bad values must stop a run before its first change
	}
	return k, err
}

// StartsFromBackup reports whether the first master's etcd gets its data from a backup, before
// kubeadm init runs.
func (k *Kit) StartsFromBackup() bool { return k.BackupSecrets != nil }

// SoftwareOf returns the bundle as a host of that architecture gets it. k.Bundle must be set.
func (k *Kit) SoftwareOf(ctx context.Context, ih inventory.Host) (*bundle.Bundle, error) {
	p, err := k.Platform(ctx, ih.Name)
	arch, _ := bundle.ParseArch(p.Machine) // preflight refuses an architecture that the bundle lacks
	return k.Bundle.OfArch(arch), err
}

// ItemsOf returns the programs and images for a host's roles and architecture.
func (k *Kit) ItemsOf(ctx context.Context, ih inventory.Host) ([]bundle.Item, error) {
	software, err := k.SoftwareOf(ctx, ih)
	items := software.For(k.Cluster.SoftwareRoles(ih)...)
	if k.Facts[ih.Name].Adopted {
		items = slices.DeleteFunc(slices.Clone(items), k.keepsOwn)
	}
	return items, err
}

// InParallel is a stage that runs a step on all of hosts in parallel.
func (k *Kit) InParallel(hosts []inventory.Host, step func(*Kit, inventory.Host) phase.Phase) phase.Stage {
	return phase.InParallel(hosts, func(ih inventory.Host) phase.Phase { return step(k, ih) })
}

// InSequence is a stage that runs a step on one host at a time.
func (k *Kit) InSequence(hosts []inventory.Host, step func(*Kit, inventory.Host) phase.Phase) phase.Stage {
	return phase.InSequence(hosts, func(ih inventory.Host) phase.Phase { return step(k, ih) })
}

// SplitByInService separates nodes in service, which must be changed one at a time, from new ones.
func (k *Kit) SplitByInService(nodes []inventory.Host) (running, bare []inventory.Host) {
	for _, h := range nodes {
		f := k.Facts[h.Name]
		// A master that was only prepared has its kubeconfigs and no kubelet yet.
		if f.Marker.Established || h.Role == inventory.RoleWorker && f.Node {
			running = append(running, h)
		} else {
			bare = append(bare, h)
		}
	}
	return running, bare
}

// JoiningMasters returns the masters that get a join phase: all except the one that runs kubeadm
// init, or all once the cluster is established. One whose join was interrupted precedes the bare ones,
// because etcd takes no second learner.
func (k *Kit) JoiningMasters() []inventory.Host {
	var joiners []inventory.Host
	for _, h := range k.Cluster.ControlPlanes() {
		if k.Established || h.Name != k.First.Name {
			joiners = append(joiners, h)
		}
	}
	bare := func(h inventory.Host) bool { return !k.Facts[h.Name].Etcd }
	begun := slices.IndexFunc(joiners, func(h inventory.Host) bool { return !bare(h) && !k.Facts[h.Name].Marker.Established })
	if first := slices.IndexFunc(joiners, bare); first >= 0 && begun > first {
		learner := joiners[begun]
		joiners = slices.Insert(slices.Delete(joiners, begun, begun+1), first, learner)
	}
	return joiners
}

// Documents returns a master's `kubeadm init` configuration. Every step needs it, so it is
// cached for the run.
func (k *Kit) Documents(ctx context.Context, ih inventory.Host, o kubeadm.Init) (_ []byte, err error) {
	if o.EtcdTag, err = k.etcdTagOf(ctx, ih); err != nil {
		return nil, err
	}
	type use struct {
		host string
		of   kubeadm.Init
	}
	once, _ := k.renderCache.LoadOrStore(use{ih.Name, o}, sync.OnceValues(func() ([]byte, error) {
		return kubeadm.InitDocuments(k.Cluster, ih, o)
	}))
	return once.(func() ([]byte, error))()
}

// NetworkManifests returns the objects of the pod network, built once per run.
func (k *Kit) NetworkManifests() ([]*unstructured.Unstructured, error) {
	once, _ := k.renderCache.LoadOrStore("network", sync.OnceValues(func() ([]*unstructured.Unstructured, error) {
		return inputs.NetworkManifests(k.Session, k.Bundle.WorkerImages())
	}))
	return once.(func() ([]*unstructured.Unstructured, error))()
}

// NetworkChart returns the chart of the pod network, read once per run, or nil if it has none.
func (k *Kit) NetworkChart(ctx context.Context) (*addonsource.Source, error) {
	const key = "chart"
	if chart, known := k.renderCache.Load(key); known {
		return chart.(*addonsource.Source), nil
	}
	chart, err := inputs.NetworkChart(ctx, k.Session, k.Bundle, nil)
	if err == nil {
		k.renderCache.Store(key, chart)
	}
	return chart, err
}

// ProbeImage returns the bundle's image for test pods, or "" if there is none.
func (k *Kit) ProbeImage() string {
	if k.Bundle == nil {
		return ""
	}
	image, _ := k.Bundle.Probe()
	return image
}

// PlanInputs returns what a saved plan depends on besides the inventory. The names are
// part of the plan's format.
func (k *Kit) PlanInputs() (values map[string]any, err error) {
	values = k.SoftwareInputs("the bundle")
	if contents := k.masterFileInputs(); contents != nil {
		values["a file of spec.masterFiles"] = contents
	}
	for _, a := range k.Addons {
		values["the addon "+a.Name] = a.Digest
	}
	if k.Cluster.Spec.Network.CNI.Plugin == inventory.CNIManifests {
		if values["the manifests of the pod network"], err = k.NetworkManifests(); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// SoftwareInputs returns the bundle's manifest for each architecture, as inputs of a plan.
func (k *Kit) SoftwareInputs(name string) map[string]any {
	if k.Bundle == nil {
		return map[string]any{}
	}
	first := k.Bundle.Manifest()
	values := map[string]any{name: first}
	for _, arch := range k.Bundle.Architectures() {
		if !slices.Contains(first.Architectures(), arch) {
			values[name+" for the architecture "+arch] = k.Bundle.OfArch(arch).Manifest()
		}
	}
	return values
}
