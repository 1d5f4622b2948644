package node

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/preflight"
)

type preflightKey struct{}

// lastPreflight returns this run's first report. While a run looks ahead it may be empty, but then no
// node is new, and only the answers after a finished InstallSoftware are taken.
func lastPreflight(k *Kit) preflight.Report {
	stored, _ := k.renderCache.Load(preflightKey{})
	report, _ := stored.(preflight.Report)
	return report
}

// unfinishedHosts returns the hosts that no run has taken past its checks and its software.
func unfinishedHosts(k *Kit) (names []string) {
	for _, ih := range k.Cluster.Spec.Hosts {
		f, surveyed := k.Facts[ih.Name]
		if surveyed && f.Marker.CASHA256 == "" && !f.Marker.Established && !f.Node && !f.Balances {
			names = append(names, ih.Name)
		}
	}
	return names
}

// PreflightAgain follows InstallSoftware. It repeats the checks that needed perl or kernel modules,
// which a minimal host of RHEL's family gets only with its packages. Other hosts get no such step.
func PreflightAgain(k *Kit) []phase.Stage {
	if !slices.ContainsFunc(unfinishedHosts(k), func(name string) bool { return k.Facts[name].traits.dnf }) || k.Cluster.Spec.Software.Source == inventory.SourceInstalled {
		return nil
	}
	return []phase.Stage{phase.One(phase.Phase{
		Name: "preflight-again", GateTimeout: preflightTimeout,
		Gate: []phase.Check{{Name: "preflight, with the new packages", Run: func(ctx context.Context) error {
			if k.Planning() || !lastPreflight(k).NeedsPackages() {
				return nil
			}
			options := preflight.Options{Unfinished: unfinishedHosts(k), LeftBehind: inventory.HostNames(k.LeftBehind()), PackagesInstalled: true}
			return judgePreflight(ctx, k, RunPreflight(ctx, k.Session, k.Bundle, false, options).OfPackages())
		}}},
	})}
}
