package walk

import (
	"errors"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/templates"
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
		{"a master dies while it joins, and the others are reset", threeMasters, func(_ *testing.T, o *Operator) {
			old := o.Current()
			name := o.AddMaster()
			o.killAfter("apply INVENTORY", name+": certificates")
			o.PowerOff(name)
			if err := o.Run("ha-install reset INVENTORY", old, Kill{}); err != nil {
				o.t.Fatal(err)
			}
		}},
		{"a master loses a manifest, and a balancer its program", threeMasters, func(_ *testing.T, o *Operator) {
			delete(o.World.Host("cp-2").Files, layout.APIServerManifest)
			losesHAProxy(o, "lb-1")
		}},
		{"one master loses its balancer, and the next does not start containerd", Layouts[6], func(_ *testing.T, o *Operator) {
			breakDaemon("haproxy", "file", templates.HAProxyConfigPath)(o, "cp-2")
			o.mustDamage("cp-3", "unit", "containerd")
			o.PowerOff("cp-3")
			o.PowerOn("cp-3")
		}},
		{"a worker dies, whose cordon a restore brings back", Layouts[3], func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY w-1")
			backup := o.Backup()
			o.must("maintenance end INVENTORY w-1")
			o.killAfter("restore INVENTORY --from "+backup, "cp-1: stop")
			o.PowerOff("w-1")
		}},
		{"a worker does not start containerd after its reboot", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("reboot INVENTORY", "cp-2: reboot")
			o.mustDamage("w-1", "unit", "containerd")
			o.PowerOff("w-1")
			o.PowerOn("w-1")
		}},
		{"a master loses its kubelet, and a removed one returns", fourMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-2")
			o.must("remove --dead INVENTORY cp-2")
			o.PowerOn("cp-2")
			o.BreakKubelet("cp-1")
			o.fails("apply INVENTORY")
		}},
		{"a balancer has lost keepalived's file, and the VIP changes", threeMasters, func(_ *testing.T, o *Operator) {
			o.mustDamage("lb-2", "file", templates.KeepalivedPath)
			o.toOtherVIP()
			o.must("migrate endpoint INVENTORY")
		}},
		{"the VIP's holder has lost keepalived's file, and the VIP changes", threeMasters, func(_ *testing.T, o *Operator) {
			o.mustDamage("lb-1", "file", templates.KeepalivedPath)
			o.toOtherVIP()
			o.must("migrate endpoint INVENTORY")
		}},
		{"one of five masters dies, and another loses its kubelet", fourMasters, func(_ *testing.T, o *Operator) {
			o.AddMaster()
			o.must("apply INVENTORY")
			o.PowerOff("cp-2")
			o.BreakKubelet("cp-4")
			o.PowerOff("cp-4")
			o.PowerOn("cp-4")
		}},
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
		{"one of two survivors loses its kubelet during their rebuild", fourMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-2")
			o.PowerOff("cp-3")
			o.killAfter("recover --lost cp-2,cp-3 INVENTORY", "cp-4: exchange")
			o.BreakKubelet("cp-4")
		}},
		{"etcd fills while the balancers lack a master that leaves", Layouts[6], func(_ *testing.T, o *Operator) {
			o.AddMaster()
			o.must("apply INVENTORY")
			o.killAfter("remove INVENTORY cp-2", "cp-1: balancer")
			o.mustFill()
		}},
		{"a restore with the old endpoint meets an interrupted finish", threeMasters, func(t *testing.T, o *Operator) {
			backup, old := o.Backup(), o.Current()
			o.toOtherVIP()
			o.must("migrate endpoint INVENTORY")
			o.killAfter("migrate endpoint --finish INVENTORY", "record")
			if err := o.Run("ha-install restore INVENTORY --from "+backup, old, Kill{}); err != nil {
				t.Fatal(err)
			}
		}},
		{"a master joins after a finish that had only written its record", fourMasters, func(_ *testing.T, o *Operator) {
			o.must(beginRotation)
			o.killAfter(finishRotation, "cp-1: record")
			o.Reinstall("cp-3")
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
		{"an interrupted reboot meets a host that would not boot", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("reboot INVENTORY", "record")
			o.mustDamage("w-1", "file", "/etc/systemd/system/kubelet.service.d/10-kubeadm.conf")
		}},
		{"all hosts move, and a master lacks keepalived", Layouts[3], func(_ *testing.T, o *Operator) {
			o.mustDamage("cp-3", "program", "keepalived")
			o.relocate()
			o.must(moveHosts)
		}},
		{"a master moves, and a balancer lacks keepalived", threeMasters, func(_ *testing.T, o *Operator) {
			o.mustDamage("lb-1", "program", "keepalived")
			o.Renumber("cp-1")
			o.must(moveHosts)
		}},
		{"a backup on the masters has the name of a moment", threeMasters, func(_ *testing.T, o *Operator) {
			o.KeepLog()
			o.killAfter("restore INVENTORY --from "+o.Backup(), "backup")
			o.must("restore INVENTORY --at " + o.books.moments[len(o.books.moments)-1].revision)
		}},
		{"a master that a recovery has left out replaces another", Layouts[6], func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-2")
			o.mustDamage("cp-1", "file", templates.EncryptionConfigPath)
			o.relocate()
		}},
		{"a rotation stops at a balancer that lacks keepalived", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(beginRotation)
			o.mustDamage("lb-1", "program", "keepalived")
			o.says("rotate-ca", o.fails(finishRotation), "run: ha-install apply INVENTORY")
		}},
		{"a worker loses a unit during a rotation", threeMasters, func(_ *testing.T, o *Operator) {
			o.must(beginRotation)
			o.killAfter(finishRotation, "certificates")
			o.mustDamage("w-1", "file", "/etc/systemd/system/containerd.service")
			o.PowerOff("w-1")
			o.PowerOn("w-1")
		}},
		{"a master loses its kubelet while a full etcd is restored", fourMasters, func(_ *testing.T, o *Operator) {
			o.FillEtcd()
			o.killAfter("restore INVENTORY --from "+o.Backup(), "note")
			o.BreakKubelet("cp-1")
		}},
		{"a worker is dead, and a master lacks its local balancer", Layouts[6], func(_ *testing.T, o *Operator) {
			o.mustDamage("cp-1", "program", "haproxy")
			o.Crash("cp-1", "haproxy")
			o.PowerOff("w-1")
		}},
		{"all hosts move while a master joins", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("apply INVENTORY", o.AddMaster()+": join")
			o.relocate()
			o.must(moveHosts)
		}},
		{"all hosts move, and a balancer has lost keepalived's file", threeMasters, func(_ *testing.T, o *Operator) {
			o.mustDamage("lb-1", "file", templates.KeepalivedPath)
			o.relocate()
			o.must(moveHosts)
		}},
		{"the only survivor lacks a unit", threeMasters, func(_ *testing.T, o *Operator) {
			o.mustDamage("cp-2", "file", "/etc/systemd/system/containerd.service")
			o.PowerOff("cp-1")
			o.PowerOff("cp-3")
		}},
		{"a reset has an inventory with another mode", Layouts[3], func(t *testing.T, o *Operator) {
			if err := o.Run("ha-install reset INVENTORY", edited(o.Current(), balanceLocally), Kill{}); err != nil {
				t.Fatal(err)
			}
		}},
		{"an upgrade restarts a balancer that has lost a file", Layouts[6], func(_ *testing.T, o *Operator) {
			o.mustDamage("cp-1", "file", templates.HAProxyCAPath)
			o.toWantedVersion()
			o.must("upgrade INVENTORY")
		}},
		{"all hosts move again while their balancers run", Layouts[3], func(_ *testing.T, o *Operator) {
			o.relocate()
			o.killAfter(moveHosts, "cp-3: start-keepalived")
			o.relocate()
			o.must(moveHosts)
		}},
		{"most masters lack their kubelet, and a shutdown has left etcd running", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("shutdown INVENTORY", "stop-api")
			o.BreakKubelet("cp-2")
			o.BreakKubelet("cp-3")
		}},
		{"one master lacks its kubelet and one has not joined, and a shutdown has left etcd running", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("apply INVENTORY", o.AddMaster()+": certificates")
			o.BreakKubelet("cp-2")
			o.killAfter("shutdown INVENTORY", "stop-api")
		}},
		{"a worker's kubelet stays stopped while a reboot is interrupted", threeMasters, func(_ *testing.T, o *Operator) {
			o.killAfter("reboot INVENTORY", "cp-2: reboot")
			o.mustDamage("w-1", "unit", "kubelet")
			o.PowerOff("w-1")
			o.PowerOn("w-1")
		}},
		{"half of the masters return to disks from before a restore and an upgrade", fourMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.must("restore INVENTORY --from " + o.Backup())
			o.toWantedVersion()
			o.must("upgrade INVENTORY")
			o.RevertDisk("cp-1", before)
			o.RevertDisk("cp-2", before)
		}},
		{"a balancer loses the unit of HAProxy during an upgrade", threeMasters, func(_ *testing.T, o *Operator) {
			o.toWantedVersion()
			o.killAfter("upgrade INVENTORY", "cp-2: upgrade")
			o.mustDamage("lb-2", "unit", "haproxy")
			o.PowerOff("lb-2")
			o.PowerOn("lb-2")
		}},
		{"a worker is reinstalled during an upgrade", threeMasters, func(_ *testing.T, o *Operator) {
			o.toWantedVersion()
			o.killAfter("upgrade INVENTORY", "cp-2: upgrade")
			o.Reinstall("w-1")
		}},
		{"all hosts move while a master is half joined", Layouts[7], func(t *testing.T, o *Operator) {
			joiner := o.World.Host(o.AddMaster())
			hasEtcd := func([]string) bool { return joiner.Files[layout.EtcdManifest].Content != nil }
			if err := o.Run("ha-install apply INVENTORY", o.Current(), Kill{When: hasEtcd}); !errors.Is(err, ErrKilled) {
				t.Fatal(err)
			}
			o.relocate()
			o.must(moveHosts)
		}},
		{"a master moves whose removal has taken its balancer", Layouts[4], func(_ *testing.T, o *Operator) {
			o.killAfter("remove INVENTORY cp-3", "cp-3: retire")
			o.Renumber("cp-3")
			o.must(moveHosts)
		}},
	})
}
