package upgrade_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// wantDefaults compares each node's files and kubeadm-config with the defaults that they should be of.
func wantDefaults(t *testing.T, w *sim.World, c *inventory.Cluster, about string, want ...inventory.Default) {
	t.Helper()
	data, _ := w.API.Get("configmaps", "kube-system", layout.KubeadmConfigMap)["data"].(kubeapi.Object)
	stored, _ := data[layout.KubeadmConfigKey].(string)
	if got := inventory.DefaultsIn([]byte(stored)).Names; !slices.Equal(got, want) {
		t.Errorf("%s: kubeadm-config has %v, want %v", about, got, want)
	}
	for _, ih := range c.Nodes() {
		files := w.Host(ih.Name).Files
		if _, has := files[templates.KubeletLimitsPath]; has != slices.Contains(want, inventory.DefaultResources) {
			t.Errorf("%s: %s has limits: %t", about, ih.Name, has)
		}
		verifies := strings.Contains(string(files[layout.APIServerManifest].Content), "--kubelet-certificate-authority")
		if ih.Role == inventory.RoleControlPlane && verifies != slices.Contains(want, inventory.DefaultKubeletTLS) {
			t.Errorf("%s: %s verifies kubelets: %t", about, ih.Name, verifies)
		}
	}
}

// wantAtRest fails if apply changes anything, or if apply or status speak of settings or files.
func wantAtRest(t *testing.T, w *sim.World, c *inventory.Cluster, dir, about string) {
	t.Helper()
	var said strings.Builder
	tally, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, func(e phase.Event) { said.WriteString(e.Message + "\n") })
	if err != nil || tally.Changed > 0 {
		t.Errorf("%s: apply changed %d, error %v", about, tally.Changed, err)
	}
	text := said.String() + scenario.Warnings(t.Context(), w, c)
	for _, word := range []string{"ha-install upgrade", "the inventory lacks", "is missing", "is not what the inventory"} {
		if strings.Contains(text, word) {
			t.Errorf("%s: %q in\n%s", about, word, text)
		}
	}
}

func withRoom(w *sim.World, c *inventory.Cluster) {
	for _, ih := range c.Nodes() {
		node := w.API.Get("nodes", "", ih.Name)
		status, _ := node["status"].(kubeapi.Object)
		status["allocatable"] = kubeapi.Object{"cpu": "4", "memory": "7712Mi"}
		w.API.Set("nodes", "", ih.Name, node)
	}
}

func upgradePlanSays(t *testing.T, w *sim.World, c *inventory.Cluster, dir string, texts ...string) {
	t.Helper()
	var said strings.Builder
	_, err := scenario.PlanBy(t.Context(), t, w, c, dir, func(ctx context.Context, s *session.Session) (session.Plan, error) {
		return upgrade.Workflow(upgrade.Options{Backup: scenario.BackupsIn(w)}).Plan(ctx, s, func(text string) { said.WriteString(text + "\n") })
	})
	for _, text := range texts {
		if err != nil || !strings.Contains(said.String(), text) {
			t.Errorf("the plan lacks %q: %v\n%s", text, err, said.String())
		}
	}
}

func TestAnOlderClusterKeepsItsDefaultsThroughRepairs(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	five := scenario.FiveMasters(c)
	start := scenario.StateWithoutDefaults(t, c, five)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, five)
		wantAtRest(t, w, c, dirs[0], "at first")
		b, err := scenario.BackUp(t.Context(), w, c, scenario.BackupsIn(w), nil, nil)
		if err == nil {
			_, err = scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: b.Path}, nil, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		wantDefaults(t, w, c, "after a restore")
		scenario.MustApply(t, w, five, dirs[0])
		wantDefaults(t, w, five, "after two joins")
		wantAtRest(t, w, five, dirs[0], "after two joins")
	})
}

func TestNewHostsGetTheDefaultsOfTheBackup(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.NewHostsCluster(t), scenario.BaseDirs(t)
	lost := scenario.LoseAll(t, clusters.Prod().WithDefaults(inventory.Defaults{}), dirs[0])
	start := lost.Onto(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], lost.Options, nil, nil); err != nil {
			t.Fatal(err)
		}
		wantDefaults(t, w, c, "restored")
	})
}

func TestAnUpgradeGivesTheDefaultsThatHitNothing(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.StateWithoutDefaults(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		withRoom(w, c)
		worker := w.Host("w-1")
		signed := worker.Files[certs.KubeletServer]
		worker.Files[certs.KubeletServer] = w.Host("cp-1").Files[certs.KubeletServer]
		worker.Put("/proc/load", 0o444, "7812 582 90 15000 5859 9000 75 90\n")
		w.API.Set("services", "shop", "door", corev1.Service{Spec: corev1.ServiceSpec{ExternalIPs: []string{"203.0.113.1"}}})
		upgradePlanSays(t, w, c, dirs[0], "gets these new defaults:\n  dead-nodes: ",
			"shop/door has externalIPs", "on w-1, a pod has 9000 threads", "the kubelet of w-1 does not pass")
		scenario.MustUpgrade(t, w, c, dirs[0])
		wantDefaults(t, w, c, "held back",
			inventory.DefaultDeadNodes, inventory.DefaultEvictions, inventory.DefaultMerging, inventory.DefaultUnits)

		worker.Files[certs.KubeletServer] = signed
		wantAtRest(t, w, c, dirs[0], "held back")
		delete(worker.Files, "/proc/load")
		w.API.Set("services", "shop", "door", corev1.Service{})
		scenario.MustUpgrade(t, w, c, dirs[0])
		wantDefaults(t, w, c, "all", inventory.AllDefaults()...)
		wantAtRest(t, w, c, dirs[0], "all")
		if tally, err := scenario.UpgradeAll(t.Context(), w, c, dirs[0], nil); err != nil || tally.Changed > 0 {
			t.Errorf("a further upgrade changed %d, error %v", tally.Changed, err)
		}
	})
}

// Once a master has a default, nothing holds it back: the masters must agree.
func TestAKilledUpgradeOfDefaultsIsFinished(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.StateWithoutDefaults(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		withRoom(w, c)
		ctx, kill := context.WithCancel(w.Begin(t.Context(), nil))
		defer kill()
		s := session.Connect(ctx, c, dirs[0], w.Dial)
		err := upgrade.Workflow(upgrade.Options{Backup: scenario.BackupsIn(w)}).Run(ctx, s, nil, &phase.Runner{Events: func(e phase.Event) {
			if e.Kind == phase.Finished && e.Phase == "upgrade" {
				kill()
			}
		}})
		if _ = s.Close(); err == nil {
			t.Fatal("the upgrade was not killed")
		}
		w.API.Set("services", "shop", "door", corev1.Service{Spec: corev1.ServiceSpec{ExternalIPs: []string{"203.0.113.1"}}})
		scenario.MustUpgrade(t, w, c, dirs[0])
		wantDefaults(t, w, c, "resumed", inventory.AllDefaults()...)
	})
}
