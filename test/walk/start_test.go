package walk

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
)

const (
	shutDown = "shutdown INVENTORY"
	startUp  = "start INVENTORY"
)

// finishesWithout demands that a repair fails, names the host, and leaves nothing unfinished. It returns how long
// the cordons stayed, and how long the run took.
func (o *Operator) finishesWithout(line, name string) (cordoned, took time.Duration) {
	o.t.Helper()
	o.pause()
	began := time.Now().Add(settle) // Run pauses again
	noteCordons := func([]string) bool {
		if strings.Contains(o.nodeText("cp-1"), "unschedulable:true") {
			cordoned = time.Since(began)
		}
		return false
	}
	err := o.Run("ha-install "+line, o.Current(), Kill{When: noteCordons})
	took = time.Since(began)
	if err == nil {
		o.t.Fatalf("%s succeeds, although %s does not work", line, name)
	}
	o.says(line, err.Error(), name, "run: ha-install status")
	if st := o.Status(o.Current()); len(st.Unfinished) > 0 {
		o.t.Errorf("%s has not ended its record: %+v", line, st.Unfinished)
	}
	return cordoned, took
}

func (o *Operator) lose(name, program string) {
	o.t.Helper()
	if err := o.Damage(name, "program", program); err != nil {
		o.t.Fatal(err)
	}
}

func TestStartFinishesWithTheSoundHosts(t *testing.T) {
	t.Parallel()
	var all []sequence
	for _, fault := range [][2]string{{"w-1", "kubelet"}, {"w-1", "containerd"}, {"cp-1", "kubelet"}, {"cp-3", "containerd"}, {"lb-2", "haproxy"}} {
		name, program := fault[0], fault[1]
		all = append(all, sequence{name + " has no " + program, threeMasters, func(t *testing.T, o *Operator) {
			o.must(shutDown)
			o.lose(name, program)
			o.powerReturns(nil)
			if _, took := o.finishesWithout(startUp, name); took > time.Minute {
				t.Errorf("the start has waited %s for a host whose fault is known", took)
			}
			o.wantCordoned()
		}})
	}
	takeAll(t, append(all, []sequence{
		{"a worker does not boot", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(shutDown)
			o.powerReturns([]string{"w-1"})
			o.finishesWithout(startUp, "w-1")
			o.wantCordoned()
			o.PowerOn("w-1")
		}},
		{"nothing says why a worker does not work", threeMasters, func(t *testing.T, o *Operator) {
			o.must(shutDown)
			o.powerReturns(nil)
			o.World.Host("w-1").ForbidsTunnels = true
			if cordoned, _ := o.finishesWithout(startUp, "w-1"); cordoned > 40*time.Second {
				t.Errorf("the other Nodes took no pods for %s", cordoned)
			}
			o.wantCordoned()
			o.World.Host("w-1").ForbidsTunnels = false
		}},
		{"a worker that answers is left out by name", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(shutDown)
			o.lose("w-1", "kubelet")
			o.powerReturns(nil)
			o.must("start --leave-out w-1 INVENTORY")
			o.wantCordoned()
		}},
		{"a named master stays in if quorum needs it", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(shutDown)
			o.powerReturns([]string{"cp-3"})
			o.must("start --leave-out cp-2,cp-3 INVENTORY")
			o.wantCordoned()
			o.PowerOn("cp-3")
		}},
		{"the certificates have expired, too", threeMasters, func(t *testing.T, o *Operator) {
			o.must(shutDown)
			o.lose("w-1", "kubelet")
			phase.Pause(t.Context(), 400*24*time.Hour)
			o.powerReturns(nil)
			if _, took := o.finishesWithout(startUp, "w-1"); took > 2*time.Minute {
				t.Errorf("the renewal has waited %s for a host whose fault is known", took)
			}
			o.wantCordoned()
		}},
		{"without most masters it changes nothing", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(shutDown)
			o.powerReturns([]string{"cp-2", "cp-3"})
			o.refuses(startUp, o.Current(), "cp-2", "cp-3")
			o.powerReturns(nil)
		}},
	}...))
}

func TestStartComparesTheHostsClocksWithEachOther(t *testing.T) {
	t.Parallel()
	setClocks := func(o *Operator, hosts []inventory.Host, ahead time.Duration) {
		for _, ih := range hosts {
			o.World.Host(ih.Name).Clock = ahead
		}
	}
	takeAll(t, []sequence{
		{"the operator's is wrong", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(shutDown)
			o.powerReturns(nil)
			setClocks(o, o.Current().Spec.Hosts, 2*time.Minute)
			o.must(startUp)
			o.says("start", o.Said, "warning: the hosts' clocks agree with each other")
			o.wantCordoned()
			setClocks(o, o.Current().Spec.Hosts, 0)
		}},
		{"a worker's is wrong", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(shutDown)
			o.powerReturns(nil)
			setClocks(o, o.Current().Workers(), -time.Hour)
			o.finishesWithout(startUp, "w-1: its clock is 1h0m")
			o.wantCordoned()
			setClocks(o, o.Current().Workers(), 0)
		}},
	})
}

func TestADeadWebhookKeepsNoCordon(t *testing.T) {
	t.Parallel()
	unchanged := func(t *testing.T, o *Operator) {
		t.Helper()
		if text := fmt.Sprint(o.World.API.Get("validatingwebhookconfigurations", "", sim.Guard)); strings.Contains(text, "ha-install.io") {
			t.Errorf("the webhook is still bypassed: %s", text)
		}
	}
	killWhenLifted := func(t *testing.T, o *Operator, line string) {
		t.Helper()
		cordoned := func(ih inventory.Host) bool { return strings.Contains(o.nodeText(ih.Name), "unschedulable:true") }
		lifted := func([]string) bool { return !slices.ContainsFunc(o.Current().Nodes(), cordoned) }
		if err := o.Run("ha-install "+line, o.Current(), Kill{When: lifted}); err == nil {
			t.Fatal("it was not killed")
		}
		o.says("the webhook", fmt.Sprint(o.World.API.Get("validatingwebhookconfigurations", "", sim.Guard)), "ha-install.io/repair")
	}
	cycle := func(o *Operator) {
		o.GuardNodes()
		o.must(shutDown)
		o.says("shutdown", o.Said, "warning: the webhook nodes.policy.example.com guards updates of Nodes")
		o.powerReturns(nil)
	}
	takeAll(t, []sequence{
		{"at a start", threeMasters, func(t *testing.T, o *Operator) {
			cycle(o)
			o.must(startUp)
			o.says("start", o.Said, "is bypassed")
			o.wantCordoned()
			unchanged(t, o)
		}},
		{"at an apply that is killed during the bypass", threeMasters, func(t *testing.T, o *Operator) {
			o.cordonAs("shutdown", inventory.HostNames(o.Current().Nodes())...)
			o.GuardNodes()
			killWhenLifted(t, o, "apply INVENTORY")
			o.must("apply INVENTORY")
			unchanged(t, o)
		}},
		{"at a start that is killed during the bypass", threeMasters, func(t *testing.T, o *Operator) {
			cycle(o)
			killWhenLifted(t, o, startUp)
			o.must(startUp)
			unchanged(t, o)
		}},
	})
}

func TestABastionIsPoweredOffLast(t *testing.T) {
	t.Parallel()
	goesLast := func(t *testing.T, o *Operator) {
		t.Helper()
		o.killAfter(shutDown, "cp-1: power-off")
		if o.pause(); o.World.Host("w-1").Off() {
			t.Error("the bastion is off before the masters")
		}
		o.powerReturns(nil)
		o.must(shutDown)
		if o.pause(); !o.World.Host("w-1").Off() {
			t.Error("the bastion runs on")
		}
		o.powerReturns(nil)
	}
	takeAll(t, []sequence{
		{"if the inventory names it", threeMasters, func(t *testing.T, o *Operator) {
			o.Edit(func(c *inventory.Cluster) { c.Spec.SSH.Bastion = &inventory.Bastion{Address: c.Workers()[0].Address} })
			goesLast(t, o)
		}},
		{"if the logins come from there", threeMasters, func(t *testing.T, o *Operator) {
			o.World.Host("cp-2").LoginFrom = o.Current().Workers()[0].InternalAddress
			goesLast(t, o)
		}},
	})
}

func TestAShutdownDoesNotOutliveItsStart(t *testing.T) {
	t.Parallel()
	missStart := func(o *Operator) {
		o.powerReturns([]string{"cp-3"})
		o.must("start --leave-out cp-3 INVENTORY")
	}
	isOver := func(t *testing.T, o *Operator) {
		t.Helper()
		o.PowerOn("cp-3")
		o.wantPass()
		o.says("the next shutdown's plan", o.plans(shutDown), "snapshot of etcd", "allow the cluster to stay off until")
		o.PowerOff("w-1")
		o.refuses(shutDown, o.Current(), "w-1")
		o.PowerOn("w-1")
		o.must(shutDown)
		o.powerReturns(nil)
		if st := o.Status(o.Current()); len(st.Unfinished) != 1 || st.Unfinished[0].Kind != "shutdown" {
			t.Errorf("the next shutdown is not on record: %+v", st.Unfinished)
		}
	}
	takeAll(t, []sequence{
		{"on a master that boots late", threeMasters, func(t *testing.T, o *Operator) {
			o.must(shutDown)
			missStart(o)
			isOver(t, o)
		}},
		{"nor if that misses two", threeMasters, func(t *testing.T, o *Operator) {
			o.must(shutDown)
			missStart(o)
			o.must("shutdown --leave-out cp-3 INVENTORY")
			missStart(o)
			isOver(t, o)
		}},
		{"nor with a record of version 1, as b527f1b4 wrote it", threeMasters, func(t *testing.T, o *Operator) {
			o.must(shutDown)
			for _, ih := range o.Current().ControlPlanes() {
				const record = `{"at":"2000-01-01T00:04:00Z","by":"ops@laptop","command":"ha-install shutdown prod.yaml"}`
				o.World.Host(ih.Name).Put(layout.StateDir+"/owed/shutdown.json", 0o600, record)
			}
			o.powerReturns([]string{"cp-3"})
			o.says("status", fmt.Sprint(o.Status(o.Current()).Unfinished), "shut down at 2000-01-01 00:04:00Z by ops@laptop")
			missStart(o)
			isOver(t, o)
		}},
	})
}

func (o *Operator) cordonAs(owner string, names ...string) {
	for _, name := range names {
		node := o.World.API.Get("nodes", "", name)
		node["spec"].(kubeapi.Object)["unschedulable"] = true
		node["metadata"].(kubeapi.Object)["annotations"].(kubeapi.Object)["ha-install.io/cordoned-by"] = owner
		o.World.API.Set("nodes", "", name, node)
	}
}

func TestOurCordonsDoNotOutliveTheirOperation(t *testing.T) {
	t.Parallel()
	var all []sequence
	for _, owner := range []string{"shutdown", "maintenance", "upgrade", "reboot", "migrate network", "remove", "apply"} {
		all = append(all, sequence{"of " + owner, threeMasters, func(t *testing.T, o *Operator) {
			o.cordonAs(owner, "w-1")
			o.setUnschedulable("cp-3", true) // the operator's own
			if st := o.Status(o.Current()); st.State == quorum.Pass || st.Causes[0].Kind != "stale-cordon" {
				t.Fatalf("no Node takes pods, and status says %s: %+v", st.State, st.Causes)
			}
			o.WayOut()
			o.wantCordoned("cp-3")
		}})
	}
	takeAll(t, append(all, []sequence{
		{"a worker is reinstalled during its maintenance", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY w-1")
			o.Reinstall("w-1")
			o.must("apply INVENTORY")
			o.wantCordoned()
		}},
		{"maintenance end lifts one, too", threeMasters, func(_ *testing.T, o *Operator) {
			o.cordonAs("maintenance", "w-1")
			o.must("maintenance end INVENTORY w-1")
			o.wantCordoned()
		}},
		{"one that has its record stays", threeMasters, func(t *testing.T, o *Operator) {
			o.killAfter("reboot INVENTORY w-1", "w-1: drain")
			if o.must("apply INVENTORY"); o.Status(o.Current()).State == quorum.Pass {
				t.Error("no Node takes pods, and status passes")
			}
			o.wantCordoned("w-1")
		}},
	}...))
}

func TestMaintenanceEndsWhateverFails(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"the host's kubelet keeps crashing", threeMasters, func(t *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY w-1")
			if err := o.Damage("w-1", "file", "/etc/kubernetes/kubelet.conf"); err != nil {
				t.Fatal(err)
			}
			if _, took := o.finishesWithout("maintenance end INVENTORY w-1", "w-1"); took > time.Minute {
				t.Errorf("it has waited %s for a host whose fault is known", took)
			}
			o.wantCordoned("w-1")
			o.WayOut()
			o.wantCordoned()
		}},
		{"etcd is full", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(beginOnMaster)
			o.FillEtcd()
			o.finishesWithout(endOnMaster, "cp-1")
			o.WayOut()
			o.wantCordoned()
		}},
		{"another worker has no kubelet", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(beginOnMaster)
			o.BreakKubelet("w-1")
			o.must(endOnMaster)
			o.wantCordoned()
		}},
		{"this machine lacks the software", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(beginOnMaster)
			elsewhere := *o.Current()
			elsewhere.Spec.Software.Bundle = "missing.tar"
			if err := o.Run("ha-install "+endOnMaster, &elsewhere, Kill{}); err != nil {
				o.t.Fatal(err)
			}
			o.says("maintenance end", o.Said, "starts without checks and repairs")
			o.wantCordoned()
		}},
	})
}
