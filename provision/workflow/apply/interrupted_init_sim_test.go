package apply_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// Certificates and kubeconfigs must not keep the old settings. Once etcd exists, apply rejects
// the new ones.
func TestNewSettingsAfterAnInterruptedApply(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	corrected := *c
	corrected.Spec.Network.DNSDomain = "corp.example" // a name in each API server's certificate
	leaves := []string{kubehost.AdminConf, kubehost.KubeletConf, kubehost.PKIDir + "/apiserver.crt", kubehost.PKIDir + "/apiserver.key"}
	rows := []struct {
		name    string
		killed  sim.Cut
		remade  []string // hosts
		refused string
	}{
		{"before any master was prepared", sim.Cut{Host: "cp-1", Name: "upload " + layout.MarkerFile}, nil, ""},
		{"when the first master had its certificates, and no etcd", sim.Cut{Host: "cp-1", Name: "act 3 of etcd-create-1"}, []string{"cp-1", "cp-2", "cp-3"}, ""},
		{"when the first master had an etcd", sim.Cut{Host: "cp-1", Name: "act 4 of etcd-create-1"}, nil, "spec.network.dnsDomain: the cluster has cluster.local, the inventory wants corp.example"},
		{"when the first master had an API server", sim.Cut{Host: "cp-1", Name: "act 4 of kubeadm-init-1"}, nil, "spec.network.dnsDomain: the cluster has cluster.local, the inventory wants corp.example"},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := scenario.NewWorld(t, c)
				w.Slow = true
				cut := row.killed
				cut.Nth, cut.When, cut.Fault = 1, sim.After, sim.Reboots // otherwise kubeadm keeps running
				if _, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], &cut, nil); err == nil || !w.CutReached() {
					t.Fatalf("it was not killed: %v", err)
				}
				w.WaitForHosts()
				if len(row.remade) > 0 { // and killed between a certificate and its key
					cut := sim.Cut{Host: "cp-2", Name: "move aside " + kubehost.PKIDir + "/apiserver.crt", Nth: 1, When: sim.After, Fault: sim.Dies}
					if _, err := scenario.ApplyAll(t.Context(), w, &corrected, dirs[0], &cut, nil); err == nil || !w.CutReached() {
						t.Fatalf("it was not killed again: %v", err)
					}
					w.WaitForHosts()
				}
				_, err := scenario.ApplyAll(t.Context(), w, &corrected, dirs[0], nil, nil)
				if row.refused != "" {
					var conflict *failure.ConflictError
					if !errors.As(err, &conflict) || !strings.Contains(err.Error(), row.refused) || !strings.Contains(conflict.Run, "ha-install reset") {
						t.Fatalf("%v, want %q", err, row.refused)
					}
					before := w.Keep()
					if _, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], nil, nil); err != nil {
						t.Errorf("with the earlier settings: %v", err)
					}
					w = before.World(t, c) // try the error's other remedy
					w.MayLoseQuorum = true
					if err := scenario.ResetAll(t.Context(), w, &corrected, nil); err != nil {
						t.Fatalf("reset with the new settings: %v", err)
					}
					if _, err := scenario.ApplyAll(t.Context(), w, &corrected, dirs[0], nil, nil); err != nil {
						t.Errorf("after a reset: %v", err)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				for _, name := range row.remade {
					for _, leaf := range leaves {
						if !strings.Contains(strings.Join(w.Host(name).Aside, "\n"), leaf) {
							t.Errorf("%s: %s is from the earlier run; moved aside: %q", name, leaf, w.Host(name).Aside)
						}
					}
				}
				if bad := w.Violations(); len(bad) > 0 {
					t.Errorf("%q", bad)
				}
			})
		})
	}
}

// The inventory turns a worker into a master. The host has no etcd, but its kubelet needs its
// files.
func TestAWorkersFilesAreNotStale(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	master := scenario.WithoutCA(c)
	master.Spec.Hosts = slices.Clone(c.Spec.Hosts)
	i := slices.IndexFunc(master.Spec.Hosts, func(h inventory.Host) bool { return h.Name == "w-1" })
	master.Spec.Hosts[i].Role = inventory.RoleControlPlane
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		sess := session.Connect(w.Begin(t.Context(), nil), master, dirs[1], w.Dial)
		defer sess.Close()
		k, err := node.Open(t.Context(), sess)
		if err != nil {
			t.Fatal(err)
		}
		if old, err := controlplane.StaleKubeadmFiles(t.Context(), k, master.Spec.Hosts[i], controlplane.JoinerConfig); err != nil || len(old) > 0 {
			t.Errorf("%v, would be moved aside: %q", err, old)
		}
	})
}

// The backup's data is on the first new host before kubeadm has created anything there.
func TestNewSettingsAfterAnInterruptedRestore(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.NewHostsCluster(t), scenario.BaseDirs(t)
	lost := scenario.LoseAll(t, clusters.Prod(), dirs[0])
	start := lost.Onto(t, c)
	corrected := *c
	corrected.Spec.Endpoint.Host = "198.51.100.101" // no host answers there; the test only checks the files
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		cut := sim.Cut{Host: "cp-1", Name: "act 3 of kubeadm-init-1", Nth: 1, When: sim.After, Fault: sim.Reboots}
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], lost.Options, &cut, nil); err == nil || !w.CutReached() {
			t.Fatalf("it was not interrupted: %v", err)
		}
		w.WaitForHosts()
		_, err := scenario.RestoreAll(t.Context(), w, &corrected, dirs[0], lost.Options, nil, nil)
		if aside := w.Host("cp-1").Aside; !slices.Contains(aside, kubehost.PKIDir+"/apiserver.crt") || !slices.Contains(aside, kubehost.PKIDir+"/apiserver.key") {
			t.Errorf("cp-1 keeps the certificate for the old endpoint; moved aside: %q (%v)", aside, err)
		}
	})
}
