package scenario

import (
	"context"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/upgrade"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/sim"
)

// teachUpgrades teaches hosts what an upgrade sends.
func teachUpgrades(w *sim.World) {
	w.Script(controlplane.CopyDirScript, func(h *sim.Host, args []string) ([]byte, error) { return nil, h.Copy(args[0], args[1]) })
	w.Script(upgrade.OlderPackagesScript, func(h *sim.Host, args []string) ([]byte, error) { return h.Older(args), nil })
	w.StepScript(upgrade.UpgradeMasterScript, func(h *sim.Host, args []string) []func() error {
		return h.Exchange(args[0], args[1], args[5] == "restart")
	})
	w.StepScript(upgrade.UpgradeWorkerScript, func(h *sim.Host, args []string) []func() error {
		return h.ExchangeWorker(args[0], args[1] == "restart")
	})
	w.StepScript(upgrade.UploadConfigScript, func(h *sim.Host, args []string) []func() error {
		return []func() error{func() error { return h.UploadKubelet(args[0]) }, func() error { return h.InitToken(args[0]) }, func() error { return h.UploadConfig(args[0]) },
			func() error { return h.Keep(args[0], "stored/cluster.yaml") }}
	})
	w.StepScript(upgrade.AddonScript, func(h *sim.Host, args []string) []func() error {
		return []func() error{func() error { return h.Addon(args[0], args[1]) }, func() error { return h.Keep(args[0], "stored/"+args[1]+".yaml") }}
	})
}

// OfOlder is the cluster in the version before.
func OfOlder(c *inventory.Cluster) *inventory.Cluster {
	older := *c
	older.Spec.Kubernetes.Version = clusters.OlderVersion
	older.Spec.Software.Bundle = "older.tar"
	return &older
}

// BackupsIn is a directory for the backups of a world.
func BackupsIn(w *sim.World) snapshot.Options { return snapshot.Options{Directory: w.TempDir()} }

func UpgradeAll(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, cut *sim.Cut) (phase.Tally, error) {
	ctx = w.Begin(ctx, cut)
	site := session.Connect(ctx, c, dir, w.Dial)
	defer site.Close()
	var run phase.Runner
	err := upgrade.Workflow(upgrade.Options{Backup: BackupsIn(w)}).Run(ctx, site, nil, &run)
	return run.Tally(), err
}

func UpgradeWith(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, o upgrade.Options) error {
	ctx = w.Begin(ctx, nil)
	site := session.Connect(ctx, c, dir, w.Dial)
	defer site.Close()
	return upgrade.Workflow(o).Run(ctx, site, nil, &phase.Runner{})
}

// ComesThrough upgrades to the end.
func ComesThrough(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) {
	t.Helper()
	if _, err := UpgradeAll(t.Context(), w, WithoutCA(c), dir, nil); err != nil {
		t.Fatal(err)
	}
	if bad := append(w.Broken(), NotUpgraded(w, c)...); len(bad) > 0 {
		t.Errorf("%q", bad)
	}
}

// NotUpgraded says what is not of the wanted version.
func NotUpgraded(w *sim.World, c *inventory.Cluster) []string {
	var wrong []string
	if text := Unfinished(w, c); text != "" {
		wrong = append(wrong, text)
	}
	for _, ih := range c.Nodes() {
		h := w.Host(ih.Name)
		if api, kubelet := h.Runs(); kubelet != c.Spec.Kubernetes.Version || api != c.Spec.Kubernetes.Version && ih.Role == inventory.RoleControlPlane {
			wrong = append(wrong, ih.Name+" runs "+api+" and kubelet "+kubelet)
		}
		if v := h.PackageVersions["runc"]; v != wantedPackage {
			wrong = append(wrong, ih.Name+" has runc "+v)
		}
		for p := range h.Files {
			if strings.HasSuffix(p, ".ha-install") || strings.Contains(p, "/staged/") {
				wrong = append(wrong, ih.Name+" still has "+p)
			}
		}
	}
	for _, ih := range c.Balancers() {
		if v := w.Host(ih.Name).PackageVersions["haproxy"]; v != wantedPackage {
			wrong = append(wrong, ih.Name+" has haproxy "+v)
		}
	}
	return wrong
}
