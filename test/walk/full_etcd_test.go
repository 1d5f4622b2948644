package walk

import (
	"strings"
	"testing"
)

func TestAFullEtcdThatLacksAMember(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"whose host was a balancer, too", Layouts[3], func(_ *testing.T, o *Operator) {
			o.Reinstall("cp-3")
			o.FillEtcd()
		}},
		{"after a recovery, while the old masters are off", threeMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-2")
			o.PowerOff("cp-3")
			o.must("recover --lost cp-2,cp-3 INVENTORY")
			o.FillEtcd()
			o.must("etcd alarms disarm INVENTORY")
		}},
		{"that is off, and returns with its full database", threeMasters, func(t *testing.T, o *Operator) {
			o.mustFill()
			o.PowerOff("cp-2")
			o.must(disarm)
			if o.World.Alarms() > 0 {
				t.Error("an alarm is left")
			}
			if strings.Contains(o.Said, "ghost") {
				t.Errorf("it takes the absent member for a stranger:\n%s", o.Said)
			}
			o.PowerOn("cp-2")
		}},
		{"that was reinstalled, of four", fourMasters, func(_ *testing.T, o *Operator) {
			o.Reinstall("cp-2")
			o.mustFill()
			o.must(disarm)
		}},
		{"that has yet to join, and is in the balancers", threeMasters, func(_ *testing.T, o *Operator) {
			o.AddMaster()
			o.killAfter("apply INVENTORY", "lb-2: balancer")
			o.mustFill()
			o.must(disarm)
		}},
		{"or only a master's balancer", Layouts[3], func(_ *testing.T, o *Operator) {
			o.mustFill()
			o.runOnHost("cp-2", "systemctl stop haproxy")
			o.must(disarm)
		}},
		{"or only the balancers' lists, on the way to a VIP on the masters", threeMasters, func(_ *testing.T, o *Operator) {
			o.toVIPOnMasters()
			o.killAfter("migrate endpoint INVENTORY", "lb-1: introduce")
			o.mustFill()
			o.must(disarm)
		}},
		{"or only its line on one balancer, after an interrupted removal", fourMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("remove INVENTORY cp-4", "lb-1: balancer")
			o.mustFill()
			o.must(disarm)
		}},
		{"or only a balancer, while the other is half back in service", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY lb-1")
			_ = o.Run("ha-install maintenance end INVENTORY lb-1", o.Current(), Kill{Point: 2}) // it is killed
			o.mustFill()
			o.PowerOff("lb-2")
			o.must(disarm)
		}},
		{"or only one balancer's list, which has a disk from before a move", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.relocate()
			o.must(moveHosts)
			o.RevertDisk("lb-2", before)
			o.mustFill()
			o.must(disarm)
		}},
		{"and the inventory has another's former address", fourMasters, func(_ *testing.T, o *Operator) {
			old := o.Current()
			o.Renumber("cp-3")
			o.must(moveHosts)
			o.Reinstall("cp-1")
			o.mustFill()
			o.refuses(disarm, old, "member cp-3 runs at", "ha-install inventory")
		}},
		{"after its removal", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("remove --force INVENTORY cp-3")
			o.FillEtcd()
			o.must("etcd alarms disarm INVENTORY")
		}},
	})
}

func TestAFullEtcdIsFreedWithAnInventoryThatIsAhead(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for _, l := range []Layout{threeMasters, Layouts[3], Layouts[6]} {
		for which, mode := range []string{"local", "masters"} {
			rows = append(rows, sequence{l.String() + ", on the way to " + mode, l, func(_ *testing.T, o *Operator) {
				running := o.Current()
				moveEndpoint(o, Move{Which: which})
				o.mustFill()
				o.must(disarm)
				o.use(running)
			}})
		}
	}
	takeAll(t, rows)
}
