package inputs

import (
	"cmp"
	"context"
	"path"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/helm"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/templates/cilium"
)

// NetworkChart returns the pod network's chart with its values, or nil if it has none. The chart is that
// of software, unless that is nil. The values of override go before all others.
func NetworkChart(ctx context.Context, s *session.Session, software *bundle.Bundle, override map[string]any) (chart *addonsource.Source, err error) {
	cni := s.Cluster.Spec.Network.CNI
	if cni.Plugin != inventory.CNICilium {
		return nil, nil
	}
	a := inventory.Addon{Name: cilium.Release, Namespace: metav1.NamespaceSystem, Version: cni.Cilium.Release(),
		Values: helm.Merge(cilium.Values(s.Cluster), cni.Cilium.Values, override)}
	if software == nil {
		chart, err = downloadChart(ctx, s, a)
	} else {
		chart, err = bundledChart(ctx, s, software, a)
	}
	if err != nil {
		return nil, err
	}
	if _, err := chart.Render(ctx, addonsource.Target{APIs: assumedAPIs}); err != nil {
		return nil, cmp.Or(ctx.Err(), inventory.Join(s.Cluster.Issue("spec.network.cni.cilium.values", err.Error(), "correct the values")))
	}
	return chart, nil
}

// assumedAPIs are those that the chart demands for some values. Only the cluster can say whether they exist.
var assumedAPIs = []string{"monitoring.coreos.com/v1"}

func downloadChart(ctx context.Context, s *session.Session, a inventory.Addon) (_ *addonsource.Source, err error) {
	loader := addonLoader(s)
	if loader.Downloads, err = addonDownloads(); err != nil {
		return nil, err
	}
	a.Chart, a.SHA256 = upstream.CiliumChart(a.Version)
	return loader.Load(ctx, a)
}

func bundledChart(ctx context.Context, s *session.Session, software *bundle.Bundle, a inventory.Addon) (*addonsource.Source, error) {
	const remedy = "make a new one: ha-install bundle create --inventory INVENTORY"
	items := software.Manifest().Items
	i := slices.IndexFunc(items, func(item bundle.Item) bool { return path.Base(item.Path) == upstream.CiliumChartName })
	if i < 0 {
		return nil, inventory.Join(s.Cluster.Issue("spec.network.cni.plugin", "the bundle has no Cilium", remedy))
	}
	if s.Cluster.Spec.Network.CNI.Cilium.Version != "" && a.Version != items[i].Version {
		return nil, inventory.Join(s.Cluster.Issue("spec.network.cni.cilium.version", "the bundle has Cilium "+items[i].Version, remedy))
	}
	archive, err := software.AddonFile(ctx, upstream.CiliumChartName, "")
	if err != nil {
		return nil, err
	}
	a.Chart, a.Version = cilium.Release, items[i].Version
	return addonLoader(s).ReadArchive(a, archive)
}
