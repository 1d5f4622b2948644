package walk

import (
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestAHostThatHasLeftBootsWithoutHarm(t *testing.T) {
	t.Parallel()
	staysOut := func(t *testing.T, o *Operator, names ...string) {
		t.Helper()
		for _, name := range names {
			o.PowerOn(name)
			if o.runs(name, "kubelet") || o.runs(name, "keepalived") {
				t.Errorf("%s has started", name)
			}
		}
		o.pause()
		o.check()
	}
	takeAll(t, []sequence{
		{"a removed master", Layouts[4], func(t *testing.T, o *Operator) {
			o.PowerOff("cp-2")
			o.must("remove --dead INVENTORY cp-2")
			if !strings.Contains(o.Said, "cp-2 could not be wiped") || !strings.Contains(o.Said, "certs rotate-ca") {
				t.Errorf("remove has said:\n%s", o.Said)
			}
			o.Drop("cp-2")
			o.Make(Move{What: "return"})
			if !slices.Contains(o.Transcript, "# cp-2 is powered on") {
				t.Error("the move has not booted cp-2")
			}
			staysOut(t, o, "cp-2")
		}},
		{"a master that has handed over has nothing to boot with", threeMasters, func(t *testing.T, o *Operator) {
			o.Make(Move{What: "hand over"})
			if kept := scenario.KeysAndData(o.World.Host("cp-1")); len(kept) > 0 {
				t.Errorf("cp-1 keeps %q", kept)
			}
		}},
		{"a dropped balancer", threeMasters, func(t *testing.T, o *Operator) {
			o.PowerOff("lb-1")
			o.Drop("lb-1")
			o.must("apply INVENTORY")
			staysOut(t, o, "lb-1")
			if err := o.Run("ha-install remove INVENTORY lb-2", o.Current(), Kill{}); err == nil || !strings.Contains(err.Error(), "last balancer") {
				t.Errorf("remove of the last balancer: %v", err)
			}
		}},
		{"two masters from before a recovery, after a further apply", Layouts[3], func(t *testing.T, o *Operator) {
			o.PowerOff("cp-2")
			o.PowerOff("cp-3")
			o.must("recover INVENTORY --lost cp-2,cp-3")
			o.Drop("cp-2", "cp-3")
			o.AddMaster()
			o.AddMaster()
			o.must("apply INVENTORY")
			staysOut(t, o, "cp-2", "cp-3")
		}},
		{"two masters from before a recovery, which the inventory still has", Layouts[3], func(t *testing.T, o *Operator) {
			o.PowerOff("cp-2")
			o.PowerOff("cp-3")
			o.must("recover INVENTORY --lost cp-2,cp-3")
			staysOut(t, o, "cp-2", "cp-3")
			if advice := o.adviceOf(o.Status(o.Current())); !strings.HasPrefix(advice, "ha-install recover") {
				t.Errorf("status advises %q", advice)
			}
		}},
		{"but all start after a power cut", Layouts[3], func(t *testing.T, o *Operator) {
			masters := inventory.HostNames(o.Current().ControlPlanes())
			for _, name := range masters {
				o.PowerOff(name)
			}
			for _, name := range masters {
				if o.PowerOn(name); !o.runs(name, "kubelet") || !o.runs(name, "keepalived") {
					t.Errorf("%s stays out", name)
				}
			}
		}},
	})
}
