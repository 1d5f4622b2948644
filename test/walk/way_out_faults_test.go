package walk

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/layout"
)

// fails runs a command whose error is no refusal, and returns its text.
func (o *Operator) fails(line string) string {
	o.t.Helper()
	err := o.Run("ha-install "+line, o.Current(), Kill{})
	if err == nil || isRefusal(err) {
		o.t.Fatalf("%s: want a failure, got %v", line, err)
	}
	return err.Error()
}

func (o *Operator) mustDamage(name, kind, item string) {
	o.t.Helper()
	if err := o.Damage(name, kind, item); err != nil {
		o.t.Fatal(err)
	}
}

// Random walks have found these, as those of TestStatusNamesAWayOut.
func TestASecondFaultMeetsAnOperation(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"the survivor dies with the only backup of its snapshot", threeMasters, func(_ *testing.T, o *Operator) {
			o.Backup()
			o.relocate()
			o.killAfter(moveHosts, "exchange")
			o.PowerOff(o.restoreNote().Manifest.From)
		}},
		{"a recovery leaves a sick master out, and another is bare", threeMasters, func(t *testing.T, o *Operator) {
			o.AddMaster()
			o.BreakKubelet("cp-1")
			o.PowerOff("cp-1")
			o.PowerOn("cp-1")
			o.PowerOff("cp-2")
			o.says("recover", o.fails("recover --lost cp-2 INVENTORY"), "recover has finished, but without cp-1")
		}},
		{"a refused upgrade leaves the backup of an interrupted one", threeMasters, func(_ *testing.T, o *Operator) {
			o.toWantedVersion()
			o.killAfter("upgrade INVENTORY", "backup")
			o.BreakKubelet("w-1")
			o.refuses("upgrade INVENTORY", o.Current(), "the kubelet of w-1 does not run")
		}},
		{"a kubelet is missing, and the inventory has another endpoint", threeMasters, func(_ *testing.T, o *Operator) {
			o.BreakKubelet("cp-3")
			o.toOtherVIP()
		}},
		{"three of five masters are lost", threeMasters, func(_ *testing.T, o *Operator) {
			o.AddMaster()
			o.AddMaster()
			o.must("apply INVENTORY")
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				o.PowerOff(name)
			}
		}},
		{"a reset is killed while it removes the markers", threeMasters, func(t *testing.T, o *Operator) {
			o.killAfter("reset INVENTORY", "cp-1: disown")
			if marker := string(o.World.Host("w-1").Files[layout.MarkerFile].Content); strings.Contains(marker, "caSHA256") {
				t.Errorf("w-1 outlasts a master: %s", marker)
			}
		}},
		{"all hosts move, and a master lacks keepalived", Layouts[3], func(_ *testing.T, o *Operator) {
			o.mustDamage("cp-3", "program", "keepalived")
			o.relocate()
			o.must(moveHosts)
		}},
		{"all hosts move again while their balancers run", Layouts[3], func(_ *testing.T, o *Operator) {
			o.relocate()
			o.killAfter(moveHosts, "cp-3: start-keepalived")
			o.relocate()
			o.must(moveHosts)
		}},
	})
}

func TestAHostReturnsToAnOlderDisk(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"from a rotation of the CAs, and all hosts move", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(beginRotation)
			during := o.World.CopyDisks()
			o.must(finishRotation)
			o.RevertDisk("cp-2", during)
			o.relocate()
			o.must(moveHosts)
		}},
		{"from before a rotation of the CAs", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.must(beginRotation, finishRotation)
			o.RevertDisk("cp-2", before)
		}},
		{"from before a change of the VIP", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.toOtherVIP()
			o.must("migrate endpoint INVENTORY")
			o.RevertDisk("lb-2", before)
		}},
		{"from before a restore, and another master is reinstalled", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.must("restore INVENTORY --from " + o.Backup())
			o.RevertDisk("cp-1", before)
			o.Reinstall("cp-2")
		}},
		{"from before a reset", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.must("reset INVENTORY")
			o.RevertDisk("w-1", before)
		}},
	})
}
