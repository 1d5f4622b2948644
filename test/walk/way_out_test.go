package walk

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func (o *Operator) toVIPOnMasters() {
	o.Edit(func(c *inventory.Cluster) {
		const vip = "198.51.100.101"
		c.Spec.Endpoint, c.Spec.LoadBalancer = inventory.Endpoint{Host: vip, Port: 8443}, inventory.LoadBalancer{Mode: inventory.BalancerMasters, VIP: vip, VirtualRouterID: 51}
	})
}

// Random walks have found these.
func TestStatusNamesAWayOut(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"after a recovery without two masters", threeMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-1")
			o.PowerOff("cp-3")
		}},
		{"with one master off and one reinstalled", Layouts[4], func(_ *testing.T, o *Operator) {
			o.Reinstall("cp-2")
			o.PowerOff("cp-3")
		}},
		{"with two masters left", threeMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-3")
			o.must("remove --dead INVENTORY cp-3")
			o.Drop("cp-3")
		}},
		{"when a master dies during a restore", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("restore INVENTORY --from "+o.Backup(), "cp-3: push")
			o.PowerOff("cp-1")
		}},
		{"when masters are reinstalled during a restore", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("restore INVENTORY --from "+o.Backup(), "exchange")
			o.Reinstall("cp-1")
			o.Reinstall("cp-3")
		}},
		{"after a restore during a change of the endpoint", threeMasters, func(_ *testing.T, o *Operator) {
			from := o.Backup()
			o.toOtherVIP()
			o.killAfter("migrate endpoint INVENTORY", "cp-1: names")
			o.must("restore INVENTORY --from " + from)
		}},
		{"after a restore while the masters get their balancers", threeMasters, func(_ *testing.T, o *Operator) {
			o.toVIPOnMasters()
			o.killAfter("migrate endpoint INVENTORY", "cp-1: names")
			o.must("restore INVENTORY --from " + o.Backup())
		}},
		{"when the inventory is ahead of the cluster", threeMasters, func(_ *testing.T, o *Operator) {
			o.Edit(useCilium)
			o.Reinstall("cp-2")
		}},
		{"when a master dies while another is a learner", threeMasters, func(_ *testing.T, o *Operator) {
			o.AddMaster()
			learns := func(votes []string) bool { return slices.Contains(votes, "cp-4 learner") }
			if err := o.Run("ha-install apply INVENTORY", o.Current(), Kill{When: learns}); !errors.Is(err, ErrKilled) {
				o.t.Fatalf("cp-4 was never a learner: %v", err)
			}
			o.Reinstall("cp-1")
		}},
		{"when a rack is lost during a rotation", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter(beginRotation, "cp-3: record")
			for _, name := range []string{"lb-1", "cp-2", "w-1"} {
				o.PowerOff(name)
			}
		}},
		{"with a dead worker and a reinstalled master", threeMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("w-1")
			o.Reinstall("cp-1")
		}},
		{"with a dead worker and a master that has begun to join", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("apply INVENTORY", o.AddMaster()+": software")
			o.PowerOff("w-1")
		}},
		{"when the VIP's holder dies while its standby is stopped", threeMasters, func(_ *testing.T, o *Operator) {
			o.toVIPOnMasters()
			o.killAfter("migrate endpoint INVENTORY", "lb-1: introduce")
			o.PowerOff("lb-1")
		}},
		{"with two masters and an interrupted end of a CA rotation", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(beginRotation)
			o.killAfter(finishRotation, "certificates")
			o.PowerOff("cp-3")
			o.must("remove --dead INVENTORY cp-3")
			o.Drop("cp-3")
		}},
		{"and no certificate is renewed without the CA that a reset has taken", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("reset INVENTORY", "lb-1: reset")
			o.refuses("certs renew --all INVENTORY", o.Current(), "ha-install reset INVENTORY")
		}},
		{"when a restore has brought a removed Node into a change of the endpoint", threeMasters, func(_ *testing.T, o *Operator) {
			o.toOtherVIP()
			o.must("migrate endpoint INVENTORY")
			from := o.Backup()
			o.must("remove INVENTORY w-1")
			o.Drop("w-1")
			o.must("restore INVENTORY --from " + from)
		}},
		{"and a restore refuses an endpoint that is neither the old nor the new one", threeMasters, func(_ *testing.T, o *Operator) {
			o.toOtherVIP()
			o.must("migrate endpoint INVENTORY")
			third := edited(o.Current(), func(c *inventory.Cluster) { c.Spec.Endpoint.Port++ })
			o.refuses("restore INVENTORY --from "+o.Backup(), third, "is being changed")
		}},
		{"when quorum is lost while the VIP moves to the masters", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter(strings.TrimPrefix(moveEndpoint(o, Move{Which: 1}), "ha-install "), "cp-1: balancer")
			o.PowerOff("cp-2")
			o.PowerOff("cp-3")
		}},
		{"when the only spare host is a master that was half removed", fourMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("remove INVENTORY cp-4", "remove-member")
			o.PowerOff("cp-2")
		}},
		{"when a reboot has stopped at a master that was half removed", Layouts[4], func(_ *testing.T, o *Operator) {
			o.killAfter("reboot INVENTORY", "record")
			o.killAfter("remove INVENTORY cp-4", "retire")
		}},
		{"and two masters do not begin to add IPv6", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("remove --force INVENTORY cp-3")
			o.Drop("cp-3")
			o.refuses("migrate network INVENTORY", clusters.DualStack(o.Current()), "needs three masters")
		}},
		{"when a reset has missed one master", fourMasters, func(t *testing.T, o *Operator) {
			if err := o.Run("ha-install reset INVENTORY", inventory.WithoutHost(o.Current(), "cp-4"), Kill{}); err != nil {
				t.Fatal(err)
			}
		}},
		{"when a reset has missed a master that was joining", threeMasters, func(t *testing.T, o *Operator) {
			o.killAfter("apply INVENTORY", o.AddMaster()+": join")
			if err := o.Run("ha-install reset INVENTORY", o.Files[0], Kill{}); err != nil {
				t.Fatal(err)
			}
			o.says("status", o.warnings(), "cp-4 had begun to join", "ha-install reset INVENTORY")
		}},
		{"when quorum is lost while the masters change their VIP", Layouts[4], func(_ *testing.T, o *Operator) {
			o.Make(Move{What: "endpoint", Which: 1, Kill: 7})
			o.Reinstall("cp-2")
			o.Reinstall("cp-4")
		}},
		{"and an upgrade spares the last balancer", threeMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("lb-1")
			o.WayOut()
			o.toWantedVersion()
			o.must("upgrade INVENTORY")
			o.says("upgrade", o.Said, "lb-2 keeps its older packages")
		}},
		{"with a dead worker and no cluster", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("reset INVENTORY")
			o.PowerOff("w-1")
			o.refuses("recover INVENTORY", o.Current(), "no master that answers has the files of a control plane")
		}},
		{"when a reboot follows an interrupted move to dual stack", threeMasters, func(_ *testing.T, o *Operator) {
			o.use(clusters.DualStack(o.Current()))
			o.must("reboot INVENTORY w-1")
			o.must("migrate network INVENTORY")
		}},
		{"and no renewal cuts nodes off from the old endpoint", threeMasters, func(_ *testing.T, o *Operator) {
			o.toVIPOnMasters()
			o.killAfter("migrate endpoint INVENTORY", "lb-1: introduce")
			o.refuses("certs renew --all INVENTORY", o.Current(), "run: ha-install migrate endpoint INVENTORY")
		}},
		{"when a worker is reinstalled during a change of the endpoint", threeMasters, func(_ *testing.T, o *Operator) {
			o.toOtherVIP()
			o.killAfter("migrate endpoint INVENTORY", "cp-1: names")
			o.Reinstall("w-1")
		}},
		{"after a shutdown with an inventory that is ahead", threeMasters, func(_ *testing.T, o *Operator) {
			o.Edit(useCilium)
			o.must("shutdown INVENTORY")
			o.powerReturns(nil)
		}},
		{"when an interrupted reboot needs the balancer that is out of service", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("reboot INVENTORY", "w-1: uncordon")
			o.must("maintenance begin INVENTORY lb-1")
		}},
		{"on a new cluster from an adopted one's inventory", Layouts[7], func(_ *testing.T, o *Operator) {
			o.must("reset INVENTORY", "apply INVENTORY")
			o.PowerOff("cp-3")
		}},
		{"when a worker dies, and a master that would balance has not joined", Layouts[3], func(_ *testing.T, o *Operator) {
			joining := o.World.Host(o.AddMaster())
			for point := 1; joining.Files[layout.MarkerFile].Content == nil; point++ {
				_ = o.Run("ha-install apply INVENTORY", o.Current(), Kill{Point: point}) // it is killed
			}
			o.PowerOff("w-1")
		}},
		{"and no shutdown leaves a master running", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter(beginOnMaster, "cp-1: drain")
			o.refuses("shutdown INVENTORY", o.Current(), "NOT stopped")
		}},
		{"when maintenance ends during an interrupted shutdown", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY cp-3")
			o.killAfter("shutdown INVENTORY", "stop-api")
			o.must("maintenance end INVENTORY cp-3")
		}},
		{"and no reboot starts a standby with the old VIP", threeMasters, func(_ *testing.T, o *Operator) {
			o.toOtherVIP()
			o.killAfter("migrate endpoint INVENTORY", "lb-1: balancer")
			o.refuses("reboot INVENTORY", o.Current(), "migrate endpoint")
		}},
		{"for two masters and an inventory with a newer release", threeMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-2")
			o.must("remove --dead INVENTORY cp-2")
			o.Drop("cp-2")
			o.toWantedVersion()
			o.refuses("apply INVENTORY", o.Current(), "run: set spec.kubernetes.version to")
		}},
		{"when a reset has only stopped a worker's kubelet", threeMasters, func(_ *testing.T, o *Operator) {
			o.runOnHost("w-1", "systemctl stop kubelet")
		}},
		{"for a stopped balancer and an inventory with a newer release", threeMasters, func(_ *testing.T, o *Operator) {
			o.runOnHost("lb-2", "systemctl stop haproxy keepalived")
			o.toWantedVersion()
			o.refuses("upgrade INVENTORY", o.Current(), "HAProxy does not run on lb-2")
		}},
		{"when quorum is lost after a balancer has moved", threeMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-1")
			o.PowerOff("cp-3")
			o.Renumber("lb-1")
		}},
		{"when a host moves after an interrupted shutdown", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("shutdown INVENTORY", "stop-api")
			o.powerReturns(nil)
			o.Renumber("lb-1")
			o.must(moveHosts)
		}},
		{"when a balancer that is out of service holds the VIP", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY lb-1")
			o.relocate()
			o.must(moveHosts)
			o.PowerOff("w-1")
		}},
		{"when apply meets a balancer at a new address", threeMasters, func(_ *testing.T, o *Operator) {
			o.Renumber("lb-1")
			o.must("apply INVENTORY")
		}},
		{"and no reboot begins after a remove has retired a balancer", Layouts[4], func(_ *testing.T, o *Operator) {
			o.killAfter("remove INVENTORY cp-1", "cp-1: retire")
			o.refuses("reboot INVENTORY", o.Current(), "cp-1 has no balancer")
		}},
		{"and a former VIP sends no clients to a blocked member", Layouts[3], func(_ *testing.T, o *Operator) {
			o.Edit(balanceLocally)
			o.must("migrate endpoint INVENTORY", "etcd defragment --all INVENTORY")
		}},
		{"and a master that leaves does not take a former VIP", Layouts[4], func(_ *testing.T, o *Operator) {
			o.Edit(balanceLocally)
			o.must("migrate endpoint INVENTORY", "remove INVENTORY cp-2")
			o.Drop("cp-2")
		}},
		{"nor does one that a recovery leaves out", Layouts[3], func(t *testing.T, o *Operator) {
			o.Edit(balanceLocally)
			o.must("migrate endpoint INVENTORY")
			o.PowerOff("cp-3")
			for _, file := range []string{"manifests/etcd.yaml", "pki/etcd/ca.crt"} {
				delete(o.World.Host("cp-2").Files, "/etc/kubernetes/"+file)
			}
			o.PowerOff("cp-2")
			o.PowerOn("cp-2")
			o.must("recover INVENTORY --lost cp-3 --way survivor")
			if o.runs("cp-2", "keepalived") {
				t.Error("cp-2 can still take the former VIP")
			}
		}},
		{"when a worker moves after a reset has cleaned it", Layouts[6], func(_ *testing.T, o *Operator) {
			for point := 1; o.World.Host("w-1").Files[kubehost.KubeletConf].Content != nil; point++ {
				_ = o.Run("ha-install reset INVENTORY", o.Current(), Kill{Point: point}) // it is killed
			}
			o.Renumber("w-1")
		}},
		{"when a worker is reinstalled at a new address", threeMasters, func(_ *testing.T, o *Operator) {
			o.Reinstall("w-1")
			o.Renumber("w-1")
		}},
		{"when a master dies during a change of addresses, and etcd fills", fourMasters, func(_ *testing.T, o *Operator) {
			o.Renumber("cp-2")
			o.killAfter("migrate addresses INVENTORY", "cp-2: update-member")
			o.PowerOff("cp-3")
			o.FillEtcd()
		}},
		{"when a master that a recovery has given up returns at a new address", fourMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-1")
			o.PowerOff("cp-2")
			o.must("recover --lost cp-1,cp-2 INVENTORY")
			o.Renumber("cp-1")
			o.PowerOn("cp-1")
		}},
		{"when a worker is dead, and a master has data from before a restore", fourMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.must("restore INVENTORY --from " + o.Backup())
			o.PowerOff("w-1")
			o.RevertDisk("cp-4", before)
		}},
		{"when a master returns to its disk from before a change of addresses", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.relocate()
			o.must("migrate addresses INVENTORY")
			o.RevertDisk("cp-3", before)
		}},
		{"when too few masters are sound for a start", fourMasters, func(_ *testing.T, o *Operator) {
			o.BreakKubelet("cp-2")
			o.Make(Move{What: "shutdown"})
			o.PowerOff("cp-1")
		}},
		{"when the masters have lost the record of a balancer's maintenance", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.must("maintenance begin INVENTORY lb-2")
			o.RevertDisk("cp-3", before)
			o.Reinstall("cp-1")
			o.Reinstall("cp-2")
		}},
		{"when a master returns to its disk from a maintenance", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY cp-2")
			during := o.World.CopyDisks()
			o.must("maintenance end INVENTORY cp-2")
			o.RevertDisk("cp-2", during)
		}},
		{"when quorum is lost, and a balancer lacks keepalived", threeMasters, func(t *testing.T, o *Operator) {
			if err := o.Damage("lb-1", "program", "keepalived"); err != nil {
				t.Fatal(err)
			}
			o.PowerOff("lb-1")
			o.PowerOn("lb-1")
			o.PowerOff("cp-1")
			o.PowerOff("cp-3")
		}},
		{"when the only survivor lacks its kubelet", threeMasters, func(_ *testing.T, o *Operator) {
			o.BreakKubelet("cp-2")
			o.PowerOff("cp-1")
			o.PowerOff("cp-3")
		}},
		{"when all hosts move, and a master lacks its kubelet", threeMasters, func(_ *testing.T, o *Operator) {
			o.BreakKubelet("cp-1")
			o.relocate()
			o.must("migrate addresses INVENTORY")
		}},
		{"and no master leaves while another has lost its files", fourMasters, func(_ *testing.T, o *Operator) {
			o.Reinstall("cp-2")
			o.refuses("remove INVENTORY cp-4", o.Current(), "run: ha-install replace INVENTORY cp-2")
			o.refuses("etcd defragment --all INVENTORY", o.Current(), "cp-2 has no etcd")
		}},
	})
}

// The kills fall before, into and after the start of the first new member.
func TestAMasterMissesTheRollbackOfARestore(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for _, point := range []int{6, 10, 13} {
		for _, returns := range []bool{false, true} {
			rows = append(rows, sequence{fmt.Sprint(point, " changes, returns ", returns), threeMasters, func(_ *testing.T, o *Operator) {
				restore := "restore INVENTORY --from " + o.Backup()
				o.killAfter(restore, "exchange")
				_ = o.Run("ha-install "+restore, o.Current(), Kill{Point: point}) // it is killed
				o.PowerOff("cp-1")
				o.must("recover INVENTORY --lost cp-1")
				if returns {
					o.PowerOn("cp-1")
				}
			}})
		}
	}
	takeAll(t, rows)
}

func TestAHostMovesBesideTheBalancersOfOthers(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"that an interrupted move of all has started", Layouts[3], func(_ *testing.T, o *Operator) {
			o.Make(Move{What: "relocate", Kill: 180})
			o.Renumber("cp-1")
		}},
		{"one of which is off", fourMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("lb-1")
			o.Renumber("lb-2")
			o.refuses(moveHosts, o.Current(), "the balancer lb-1 cannot be reached", "--lost lb-1")
			o.must(moveHosts + " --lost lb-1")
		}},
		{"one of which is local, and lacks its file", Layouts[6], func(_ *testing.T, o *Operator) {
			breakDaemon("haproxy", "file", templates.HAProxyConfigPath)(o, "cp-1")
			o.Renumber("cp-3")
			_ = o.Run(migrateAddresses, o.Current(), Kill{}) // what it leaves is for the way out
		}},
	})
}

func TestAHostMovesWhileABalancerIsHalfOutOfService(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for point := 5; point <= 8; point++ {
		rows = append(rows, sequence{fmt.Sprint("after ", point, " changes"), threeMasters, func(_ *testing.T, o *Operator) {
			_ = o.Run("ha-install maintenance begin INVENTORY lb-2", o.Current(), Kill{Point: point}) // it is killed
			o.Renumber("cp-3")
			o.must("migrate addresses INVENTORY")
		}})
	}
	takeAll(t, append(rows, sequence{"and its master is back", Layouts[3], func(_ *testing.T, o *Operator) {
		o.must("maintenance begin INVENTORY cp-2")
		o.killAfter("maintenance end INVENTORY cp-2", "cp-2: start-kubelet")
		o.Renumber("w-1")
		o.must("migrate addresses INVENTORY")
	}}))
}

// The kills fall into the reset of the first master, which then lacks some of its files.
func TestAResetOvertakesARebuild(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for name, rebuild := range map[string]func(*Operator) string{
		"restore": func(o *Operator) string { return "restore INVENTORY --from " + o.Backup() },
		"move":    func(o *Operator) string { o.relocate(); return "migrate addresses INVENTORY" },
	} {
		for point := 20; point <= 32; point += 6 {
			rows = append(rows, sequence{fmt.Sprint(name, ", ", point, " changes"), Layouts[6], func(_ *testing.T, o *Operator) {
				o.killAfter(rebuild(o), "exchange")
				_ = o.Run("ha-install reset INVENTORY", o.Current(), Kill{Point: point}) // it is killed
			}})
		}
	}
	takeAll(t, rows)
}

func balanceLocally(c *inventory.Cluster) {
	c.Spec.Endpoint, c.Spec.LoadBalancer = inventory.Endpoint{Host: "127.0.0.1", Port: 7500}, inventory.LoadBalancer{Mode: inventory.BalancerLocal}
}
