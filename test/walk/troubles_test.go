package walk

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
)

func (o *Operator) nodeText(name string) string {
	return fmt.Sprint(o.World.API.Get("nodes", "", name))
}

func (o *Operator) setUnschedulable(name string, cordoned bool) {
	node := o.World.API.Get("nodes", "", name)
	node["spec"].(kubeapi.Object)["unschedulable"] = cordoned
	o.World.API.Set("nodes", "", name, node)
}

func TestTroublesAreReal(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"a kubelet without its program survives no boot", threeMasters, func(t *testing.T, o *Operator) {
			if err := o.Damage("w-1", "program", "kubelet"); err != nil {
				t.Fatal(err)
			}
			o.says("the Node", o.nodeText("w-1"), "status:True")
			o.PowerOff("w-1")
			o.PowerOn("w-1")
			o.says("the Node", o.nodeText("w-1"), "status:Unknown")
			o.must("apply INVENTORY")
			o.says("the Node", o.nodeText("w-1"), "status:True")
		}},
		{"a full etcd takes no write", threeMasters, func(t *testing.T, o *Operator) {
			if !o.FillEtcd() || o.World.Write() != "" {
				t.Error("a write is acknowledged")
			}
			o.must("etcd alarms disarm INVENTORY")
		}},
		{"a webhook answers while its pod has a Node", threeMasters, func(_ *testing.T, o *Operator) {
			o.GuardNodes()
			o.must("reboot INVENTORY w-1")
			nodes := []string{"cp-1", "cp-2", "cp-3", "w-1"}
			for _, name := range nodes {
				o.setUnschedulable(name, true)
			}
			o.World.API.Remove("pods", sim.Guard, sim.Guard)
			o.says("status", fmt.Sprint(o.Status(o.Current())), "has no ready pod")
			for _, name := range nodes {
				o.setUnschedulable(name, false)
			}
		}},
		{"a restore brings back the cordons of its snapshot", threeMasters, func(_ *testing.T, o *Operator) {
			o.setUnschedulable("w-1", true)
			from := o.FireTimer("cp-2")
			o.setUnschedulable("w-1", false)
			o.must("restore INVENTORY --from " + from)
			o.says("the Node", o.nodeText("w-1"), "unschedulable:true")
		}},
	})
}

// Random walks have found these.
func TestAFullEtcdLacksAMember(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"that is off", threeMasters, func(_ *testing.T, o *Operator) {
			o.FillEtcd()
			o.PowerOff("cp-2")
		}},
		{"that is reinstalled", threeMasters, func(_ *testing.T, o *Operator) {
			o.FillEtcd()
			o.Reinstall("cp-1")
		}},
	})
}

func TestAWalkNoticesLostData(t *testing.T) {
	t.Parallel()
	sites := NewSites(t)
	for want, harm := range map[string]func(*Operator){
		"acknowledged writes are lost: password": func(o *Operator) {
			o.World.API.Remove("secrets", sim.Shop, password)
			o.must("apply INVENTORY")
		},
		"acknowledged writes are lost: order-2": func(o *Operator) {
			o.Backup()
			o.World.Stored = o.World.API.Clone() // the restore takes an older backup than it was given
			o.must("restore INVENTORY --from " + o.Backup())
		},
		"must not have: order-2": func(o *Operator) {
			from := o.Backup()
			o.Backup()
			o.World.Stored = o.World.API.Clone()
			o.must("restore INVENTORY --from " + from)
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			sites.Start(t, threeMasters, func(_ *testing.T, o *Operator) {
				harm(o)
				o.says("the walk", strings.Join(o.Wrong, "\n"), want)
			})
		})
	}
}
