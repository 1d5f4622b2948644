package walk

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const (
	beginOnMaster = "maintenance begin INVENTORY cp-1"
	endOnMaster   = "maintenance end INVENTORY cp-1"
	moveHosts     = "migrate addresses INVENTORY"
)

func (o *Operator) runs(name, daemon string) bool {
	unit := o.World.Host(name).Units[daemon+".service"]
	return unit != nil && unit.Active
}

func (o *Operator) wantCordoned(want ...string) {
	o.t.Helper()
	got := slices.DeleteFunc(inventory.HostNames(o.Current().Nodes()), func(name string) bool {
		spec, _ := o.World.API.Get("nodes", "", name)["spec"].(kubeapi.Object)
		return spec["unschedulable"] != true
	})
	if !slices.Equal(got, want) {
		o.t.Errorf("%q are cordoned, want %q", got, want)
	}
}

func (o *Operator) wantPass() status.Status {
	o.t.Helper()
	st := o.Status(o.Current())
	if st.State != quorum.Pass || len(st.Unfinished) > 0 {
		o.t.Errorf("status says %s: %q, %+v", st.State, st.Problems, st.Unfinished)
	}
	return st
}

// plans demands a plan with changes that changes nothing itself. It returns its notices and steps.
func (o *Operator) plans(line string) string {
	o.t.Helper()
	err := o.Run("ha-install "+line+" --plan --verbose --output text", o.Current(), Kill{})
	if !errors.Is(err, exitcode.ErrChanges) || o.changed {
		o.t.Errorf("the plan of %s is empty, has changed something, or fails: %v", line, err)
	}
	return o.Said
}

func (o *Operator) relocate() { o.Renumber(inventory.HostNames(o.Current().Spec.Hosts)...) }

func inEveryLayout(run func(*testing.T, *Operator)) (all []sequence) {
	for _, l := range Layouts {
		if l.Masters == 3 {
			all = append(all, sequence{l.String(), l, run})
		}
	}
	return all
}

func TestEveryRoleGoesOutOfServiceAndBack(t *testing.T) {
	t.Parallel()
	takeAll(t, inEveryLayout(func(t *testing.T, o *Operator) {
		for _, ih := range slices.CompactFunc(slices.Clone(o.Current().Spec.Hosts), func(a, b inventory.Host) bool { return a.Role == b.Role }) {
			o.plans("maintenance begin INVENTORY " + ih.Name)
			o.must("maintenance begin INVENTORY " + ih.Name)
			for _, event := range []func(string){o.PowerOff, o.PowerOn} {
				event(ih.Name)
				if st := o.Status(o.Current()); len(st.Causes) != 1 || st.Causes[0].Kind != "out-of-service" || !strings.Contains(st.Causes[0].Text, ` ("firmware")`) {
					t.Errorf("%s is out of service, and status has the causes %+v", ih.Name, st.Causes)
				}
				if o.must("apply INVENTORY"); o.runs(ih.Name, "kubelet") || o.runs(ih.Name, "keepalived") {
					t.Errorf("%s has started", ih.Name)
				}
			}
			o.plans("maintenance end INVENTORY " + ih.Name)
			o.must("maintenance end INVENTORY " + ih.Name)
			o.wantCordoned()
			o.wantPass()
		}
	}))
}

func TestMaintenanceAmongOtherVerbs(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"no second master goes down, even if quorum would hold", fourMasters, func(_ *testing.T, o *Operator) {
			o.AddMaster()
			o.must("apply INVENTORY", beginOnMaster)
			for _, line := range []string{
				"maintenance begin INVENTORY cp-2", "reboot INVENTORY", "remove INVENTORY cp-4", "upgrade INVENTORY", "certs renew --all INVENTORY", beginRotation, "etcd defragment --all INVENTORY",
			} {
				o.refuses(line, o.Current(), "run: ha-install "+endOnMaster)
			}
			o.must("reboot INVENTORY w-1 lb-1", "maintenance begin INVENTORY w-1", "remove INVENTORY w-1")
			o.Drop("w-1")
		}},
		{"nor the last balancer", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY lb-1")
			o.refuses("maintenance begin INVENTORY lb-2", o.Current(), "no other balancer is in service")
		}},
		{"a new key for Secrets needs no worker", threeMasters, func(t *testing.T, o *Operator) {
			before, _ := o.World.Host("cp-1").EncryptionKeys()
			o.must("maintenance begin INVENTORY w-1", "certs rotate-encryption-key INVENTORY", "certs rotate-encryption-key --finish INVENTORY")
			if after, _ := o.World.Host("cp-1").EncryptionKeys(); len(after) != 1 || after[0] == before[0] {
				t.Errorf("the keys were %q, and are %q", before, after)
			}
		}},
		{"the end repairs what the work has changed", threeMasters, func(t *testing.T, o *Operator) {
			o.must(beginOnMaster)
			h := o.World.Host("cp-1")
			delete(h.Files, templates.SysctlPath)
			h.Units["containerd.service"].Enabled = false
			if o.must(endOnMaster, "apply INVENTORY"); o.changed {
				t.Error("apply had something left to repair")
			}
		}},
		{"a master returns at once when another has died", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(beginOnMaster)
			o.PowerOff("cp-2")
			o.refuses("recover --lost cp-2 INVENTORY", o.Current(), "run: ha-install "+endOnMaster)
			o.must(endOnMaster)
		}},
		{"a reinstalled master is replaced, and its next failure is one", threeMasters, func(t *testing.T, o *Operator) {
			o.must(beginOnMaster)
			o.Reinstall("cp-1")
			o.refuses(endOnMaster, o.Current(), "run: ha-install replace INVENTORY cp-1")
			o.must("replace INVENTORY cp-1")
			if o.PowerOff("cp-1"); o.Status(o.Current()).Causes[0].Kind != "host-unreachable" {
				t.Error("status takes the failure for maintenance")
			}
		}},
		{"a removal is given up before the member goes", Layouts[4], func(_ *testing.T, o *Operator) {
			o.must(beginOnMaster)
			o.killAfter("remove INVENTORY cp-1", "cp-4: balancer")
		}},
		{"or is interrupted after that", fourMasters, func(_ *testing.T, o *Operator) {
			o.must(beginOnMaster)
			o.killAfter("remove INVENTORY cp-1", "remove-member")
		}},
		{"the other balancer dies, and a master is reinstalled", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY lb-2")
			o.PowerOff("lb-1")
			o.Reinstall("cp-2")
			o.says("status", o.Status(o.Current()).Causes[0].Command, "maintenance end INVENTORY lb-2")
		}},
		{"the other balancer dies, and quorum is lost", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY lb-2")
			o.PowerOff("lb-1")
			o.Reinstall("cp-2")
			o.Reinstall("cp-3")
		}},
		{"the other balancer dies during a recovery", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY lb-2")
			o.Reinstall("cp-2")
			o.Reinstall("cp-3")
			o.killAfter("recover INVENTORY", "start-api")
			o.PowerOff("lb-1")
		}},
		{"a worker sits out an upgrade", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY w-1")
			o.toWantedVersion()
			o.must("upgrade INVENTORY", "maintenance end INVENTORY w-1", "upgrade INVENTORY")
		}},
		{"a script runs once, before the boot, on a drained node", threeMasters, func(t *testing.T, o *Operator) {
			if err := o.Run("ha-install reboot --script bad.sh INVENTORY w-1 cp-1", o.Current(), Kill{}); err == nil || o.World.Host("w-1").Boots() > 0 {
				t.Errorf("a script that fails has not stopped the run: %v", err)
			}
			o.killAfter("reboot --script good.sh INVENTORY w-1 cp-1", "cp-1: script")
			o.must("reboot --script good.sh INVENTORY w-1 cp-1")
			for name, want := range map[string]string{"w-1": "boot-w-1 true\n", "cp-1": "boot-cp-1 true\n", "cp-2": ""} {
				if got := string(o.World.Host(name).Files[sim.ScriptLog].Content); got != want {
					t.Errorf("the script ran on %s as %q, want %q", name, got, want)
				}
			}
		}},
	})
}

func TestLivingMastersAreReplaced(t *testing.T) {
	t.Parallel()
	takeAll(t, inEveryLayout(func(t *testing.T, o *Operator) {
		line := fmt.Sprintf("ha-install replace --with %s,%s INVENTORY cp-1 cp-2", o.AddMaster(), o.AddMaster())
		o.says("the plan", o.plans(strings.TrimPrefix(line, "ha-install ")), "joins first")
		short := func(votes []string) bool { return strings.Count(strings.Join(votes, " "), " voter") < 3 }
		if err := o.Run(line, o.Current(), Kill{When: short}); err != nil {
			t.Fatalf("it fails, or has left fewer than three voters: %v", err)
		}
		o.Drop("cp-1", "cp-2")
		o.wantPass()
	}))
}

func TestALivingWorkerIsReplaced(t *testing.T) {
	t.Parallel()
	takeAll(t, inEveryLayout(func(t *testing.T, o *Operator) {
		successor := spareWorker.Name
		o.Edit(func(c *inventory.Cluster) { c.Spec.Hosts = append(c.Spec.Hosts, spareWorker) })
		if err := o.Run("ha-install replace --with "+successor+" INVENTORY w-1", o.Current(), Kill{}); err != nil {
			t.Fatal(err)
		}
		o.Drop("w-1")
		if o.World.API.Get("nodes", "", "w-1") != nil || o.runs("w-1", "kubelet") || !o.runs(successor, "kubelet") {
			t.Errorf("%s has not taken the place of w-1", successor)
		}
		o.wantCordoned()
		o.wantPass()
	}))
}

func TestShutdownAndStart(t *testing.T) {
	t.Parallel()
	takeAll(t, append(inEveryLayout(func(t *testing.T, o *Operator) {
		client, _ := o.connect().AnyAPI(t.Context())
		if err := client.Cordon(t.Context(), "cp-3", "somebody"); err != nil {
			t.Fatal(err)
		}
		o.says("the plan", o.plans("shutdown INVENTORY"), "allow the cluster to stay off until", "POWERS OFF")
		o.must("shutdown INVENTORY")
		if o.pause(); len(o.offAmong(o.Current().Spec.Hosts)) < len(o.Current().Spec.Hosts) {
			t.Fatal("not all hosts are off")
		}
		o.powerReturns([]string{"w-1"})
		if st := o.Status(o.Current()); st.Quorum.State != quorum.Pass || st.Causes[0].Kind != "shut-down" {
			t.Errorf("with power alone, etcd is %s, and the causes are %+v", st.Quorum.State, st.Causes)
		}
		time.AfterFunc(10*time.Minute, func() { o.World.PowerOn("w-1") })
		reboot.AwaitHosts(t.Context(), o.Current(), "", o.World.Dial, reboot.ShutdownOptions{Timeout: time.Hour}, func(string) {})
		o.wantCordoned("cp-1", "cp-2", "cp-3", "w-1")
		o.plans("start INVENTORY")
		o.must("start INVENTORY")
		o.wantCordoned("cp-3")
		o.wantPass()
	}), sequence{"interrupted, and a master dies", threeMasters, func(_ *testing.T, o *Operator) {
		o.killAfter("shutdown INVENTORY", "stop-api")
		o.PowerOff("cp-2")
	}}, sequence{"after the certificates have expired", threeMasters, func(t *testing.T, o *Operator) {
		o.must("shutdown INVENTORY")
		phase.Pause(t.Context(), 400*24*time.Hour)
		o.powerReturns(nil)
		o.must("start INVENTORY")
		o.wantPass()
	}}))
}

func TestNewAddresses(t *testing.T) {
	t.Parallel()
	takeAll(t, inEveryLayout(func(t *testing.T, o *Operator) {
		before := o.wantPass().Quorum
		o.World.Host("w-1").Put("/etc/fstab", 0o644, o.Current().ControlPlanes()[1].InternalAddress+":/srv /srv nfs\n")
		o.Renumber("cp-2", "w-1")
		o.says("status", o.Status(o.Current()).Causes[0].Command, moveHosts)
		o.says("the plan", o.plans(moveHosts), "/etc/fstab on w-1", "keeps its ID")
		o.must(moveHosts)
		if now := o.wantPass().Quorum; now.ClusterID != before.ClusterID || now.Members[1].ID != before.Members[1].ID {
			t.Error("the member has not stayed the same")
		}

		old := o.Current()
		if o.relocate(); o.Current().Spec.LoadBalancer.VIP != "" {
			o.toOtherVIP()
		}
		o.says("status with the old inventory", o.Status(old).Causes[0].Note, "migrate addresses")
		o.says("status", o.Status(o.Current()).Causes[0].Command, moveHosts)
		o.refuses("recover INVENTORY", o.Current(), moveHosts)
		o.says("the plan", o.plans(moveHosts), "with every acknowledged write")
		if o.must(moveHosts); strings.Contains(fmt.Sprint(o.Said), "was a balancer") {
			t.Errorf("a moved balancer counts as dropped: %s", o.Said)
		}
		o.wantPass()
		for _, line := range []string{moveHosts, "apply INVENTORY"} {
			if o.must(line); o.changed {
				t.Errorf("%s has work left", line)
			}
		}
	}))
}

func TestNewAddressesAmongFaults(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"swapped in the inventory", threeMasters, func(_ *testing.T, o *Operator) {
			o.relocate()
			swapped := edited(o.Current(), func(c *inventory.Cluster) { c.Spec.Hosts[2].Name, c.Spec.Hosts[3].Name = "cp-2", "cp-1" })
			o.refuses(moveHosts, swapped, "is cp-1, not cp-2", "is cp-2, not cp-1")
		}},
		{"a VIP outside the new subnet", threeMasters, func(_ *testing.T, o *Operator) {
			o.relocate()
			far := edited(o.Current(), func(c *inventory.Cluster) {
				c.Spec.Endpoint.Host, c.Spec.LoadBalancer.VIP = "203.0.113.9", "203.0.113.9"
			})
			o.refuses(moveHosts, far, "VIPSubnet")
		}},
		{"the inventory also changes the version or the pod network", threeMasters, func(_ *testing.T, o *Operator) {
			o.Renumber("cp-2")
			o.refuses(moveHosts, edited(o.Current(), useCilium), "write only the new addresses")
			o.toWantedVersion()
			o.refuses(moveHosts, o.Current(), "write only the new addresses")
		}},
		{"a host of another cluster", threeMasters, func(_ *testing.T, o *Operator) {
			o.relocate()
			h := o.World.Host("w-1")
			own := h.Files[layout.MarkerFile]
			h.Put(layout.MarkerFile, 0o644, `{"cluster":"other"}`)
			o.refuses(moveHosts, o.Current(), "belongs to another cluster")
			h.Files[layout.MarkerFile] = own
		}},
		{"a majority is missing, or is not listed", threeMasters, func(_ *testing.T, o *Operator) {
			o.relocate()
			o.PowerOff("cp-2")
			o.PowerOff("cp-3")
			o.refuses(moveHosts+" --lost cp-2,cp-3", o.Current(), "only 1 of 3 masters")
			o.refuses(moveHosts, scenario.WithoutHosts(o.Current(), []string{"cp-2", "cp-3"}), "only 1 of 3 masters")
		}},
		{"a majority of the logs cannot be read", threeMasters, func(t *testing.T, o *Operator) {
			o.relocate()
			o.World.Host("cp-1").Unreadable, o.World.Host("cp-2").Unreadable = true, true
			if err := o.Run(migrateAddresses, o.Current(), Kill{}); err == nil || o.rebuilt {
				t.Errorf("etcd was rebuilt from one log: %v", err)
			}
		}},
		{"a master dies after it has moved", threeMasters, func(_ *testing.T, o *Operator) {
			o.Renumber("cp-2", "w-1")
			o.killAfter(moveHosts, "cp-2: addresses")
			o.PowerOff("cp-2")
		}},
		{"a master is reinstalled, and gets another address", threeMasters, func(_ *testing.T, o *Operator) {
			o.Reinstall("cp-2")
			o.Renumber("cp-2")
		}},
		{"the first master has missed writes", threeMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-1")
			o.relocate()
			o.PowerOn("cp-1")
			o.must(moveHosts) // Run checks whose data it takes
		}},
		{"between a shutdown and the start, during a rotation of the CAs", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(beginRotation, "shutdown INVENTORY")
			o.relocate()
			o.powerReturns(nil)
			o.refuses("start INVENTORY", o.Current(), moveHosts)
			o.must(moveHosts, "start INVENTORY")
		}},
		{"during maintenance, and no upgrade is due afterwards", threeMasters, func(t *testing.T, o *Operator) {
			o.must("upgrade INVENTORY", beginOnMaster)
			o.Renumber("cp-1")
			if o.must(moveHosts, endOnMaster, "upgrade INVENTORY"); o.changed {
				t.Error("upgrade has work")
			}
		}},
	})
}

// Each command is killed after one of its changes, and must finish when it is run again.
func TestMachineVerbsKilledAnywhere(t *testing.T) {
	t.Parallel()
	nothing, sites := func(*Operator) {}, NewSites(t)
	for name, row := range map[string]struct {
		before func(*Operator)
		line   string
		after  func(*Operator)
	}{
		"begin":     {nothing, beginOnMaster, func(o *Operator) { o.must(endOnMaster) }},
		"end":       {func(o *Operator) { o.must(beginOnMaster) }, endOnMaster, nothing},
		"hand over": {func(o *Operator) { o.AddMaster() }, "replace --with cp-4 INVENTORY cp-1", func(o *Operator) { o.Drop("cp-1") }},
		"shutdown":  {nothing, "shutdown INVENTORY", func(o *Operator) { o.powerReturns(nil); o.must("start INVENTORY") }},
		"start":     {func(o *Operator) { o.must("shutdown INVENTORY"); o.powerReturns(nil) }, "start INVENTORY", nothing},
		"renumber":  {func(o *Operator) { o.Renumber("cp-1") }, moveHosts, nothing},
		"relocate":  {func(o *Operator) { o.relocate(); o.toOtherVIP() }, moveHosts, nothing},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			take := func(point int) (points []int) {
				sites.Start(t, Layouts[3], func(t *testing.T, o *Operator) {
					defer func() {
						if len(o.Wrong) > 0 || t.Failed() {
							t.Error(strings.Join(o.Transcript, "\n"))
						}
					}()
					row.before(o)
					err := o.Run("ha-install "+row.line, o.Current(), Kill{Point: point})
					for i := range o.points {
						points = append(points, i+1)
					}
					if o.pause(); errors.Is(err, ErrKilled) && len(o.off()) < 3 {
						o.must(row.line)
					} else if err != nil && !errors.Is(err, ErrKilled) {
						t.Fatal(err)
					}
					row.after(o)
					o.wantCordoned()
					o.wantPass()
				})
				return points
			}
			all := take(0)
			for _, point := range scenario.SamplePoints(all) {
				take(point)
			}
			t.Logf("%s: killed at %d of %d points", row.line, len(scenario.SamplePoints(all)), len(all))
		})
	}
}
