package walk

import (
	"slices"
	"testing"
)

const beginWhileOff = "maintenance begin --off INVENTORY w-1"

func (o *Operator) wantTainted(want ...string) {
	o.t.Helper()
	if got := o.World.OutOfService(); !slices.Equal(got, want) {
		o.t.Errorf("%q have the taint out-of-service, want %q", got, want)
	}
}

func TestMaintenanceOfAHostThatIsOff(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"a worker's pods leave, and it returns", threeMasters, func(t *testing.T, o *Operator) {
			o.World.AddTenant("shop", 2)
			o.refuses(beginWhileOff, o.Current(), "w-1 is not off")
			o.PowerOff("w-1")
			o.plans(beginWhileOff)
			o.must(beginWhileOff)
			if nodes := o.World.TenantPods("shop"); slices.Contains(nodes, "w-1") {
				t.Errorf("the pods run on %q", nodes)
			}
			o.wantCordoned("w-1")
			if o.must(beginWhileOff); o.changed {
				t.Error("a second run has changed something")
			}
			o.PowerOn("w-1")
			o.must("apply INVENTORY")
			o.wantTainted("w-1")
			o.plans("maintenance end INVENTORY w-1")
			o.must("maintenance end INVENTORY w-1")
			o.wantTainted()
			o.wantCordoned()
			o.wantPass()
		}},
		{"a master", threeMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-1")
			o.must("maintenance begin --off INVENTORY cp-1")
			o.wantTainted("cp-1")
			o.PowerOn("cp-1")
			o.must(endOnMaster)
			o.wantTainted()
			o.wantPass()
		}},
		{"a balancer has no pods", threeMasters, func(_ *testing.T, o *Operator) {
			o.refuses("maintenance begin --off INVENTORY lb-1", o.Current(), "is a balancer")
		}},
		{"it returns reinstalled", threeMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("w-1")
			o.must(beginWhileOff)
			o.Reinstall("w-1")
			o.must("apply INVENTORY")
			o.wantTainted()
			o.wantCordoned()
			o.wantPass()
		}},
		{"it returns in the middle of its removal", threeMasters, func(t *testing.T, o *Operator) {
			o.PowerOff("w-1")
			o.killAfter("remove --dead INVENTORY w-1", "release-pods")
			o.PowerOn("w-1")
			o.wantTainted("w-1")
			if st := o.Status(o.Current()); len(st.Causes) != 1 || st.Causes[0].Kind != "stale-cordon" {
				t.Errorf("status has the causes %+v", st.Causes)
			}
			o.must("apply INVENTORY")
			o.wantTainted()
		}},
	})
}
