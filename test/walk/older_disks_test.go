package walk

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// missesEndpoint takes the Which of a move "endpoint".
func missesEndpoint(name string, which int) func(*testing.T, *Operator) {
	return func(_ *testing.T, o *Operator) {
		before := o.World.CopyDisks()
		o.Make(Move{What: "endpoint", Which: which})
		o.must("migrate endpoint --finish INVENTORY")
		o.RevertDisk(name, before)
	}
}

// cp-2 gets its disk from between the two runs. A master that has joined since has no certificate that it accepts.
func TestAMasterMissesTheEndOfARotationAmongFaults(t *testing.T) {
	t.Parallel()
	next := map[string]func(*testing.T, *Operator){
		"status": func(t *testing.T, o *Operator) {
			if st := o.Status(o.Current()); len(st.Unfinished) != 1 || st.Unfinished[0].Command != "ha-install "+finishRotation {
				t.Errorf("status: %+v", st.Unfinished)
			}
		},
		"a lost master":  func(_ *testing.T, o *Operator) { o.PowerOff("cp-1") },
		"all hosts move": func(_ *testing.T, o *Operator) { o.relocate(); o.must(moveHosts) },
		"a restore":      func(_ *testing.T, o *Operator) { o.must("restore INVENTORY --from " + o.Backup()) },
	}
	var rows []sequence
	for _, name := range slices.Sorted(maps.Keys(next)) {
		for _, joined := range []bool{false, true} {
			rows = append(rows, sequence{fmt.Sprintf("%s, joined %t", name, joined), threeMasters, func(t *testing.T, o *Operator) {
				o.must(beginRotation)
				during := o.World.CopyDisks()
				o.must(finishRotation)
				if joined {
					o.Reinstall("cp-3")
					o.must("replace INVENTORY cp-3")
				}
				o.RevertDisk("cp-2", during)
				next[name](t, o)
			}})
		}
	}
	takeAll(t, rows)
}

func TestHalfOfTheMastersMissARotation(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for _, at := range [][2]int{{0, 0}, {0, 1}, {1, 0}, {1, 1}} {
		rows = append(rows, sequence{fmt.Sprint("after these runs ", at), fourMasters, func(_ *testing.T, o *Operator) {
			disks := []*sim.Disks{o.World.CopyDisks()}
			o.must(beginRotation)
			disks = append(disks, o.World.CopyDisks())
			o.must(finishRotation)
			o.RevertDisk("cp-2", disks[at[0]])
			o.RevertDisk("cp-3", disks[at[1]])
		}})
	}
	takeAll(t, rows)
}

func TestAHostReturnsToAnOlderDisk(t *testing.T) {
	t.Parallel()
	missesItsReturn := func(losesKubelet bool) func(*testing.T, *Operator) {
		return func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY w-1")
			out := o.World.CopyDisks()
			o.must("maintenance end INVENTORY w-1")
			o.toWantedVersion()
			o.killAfter("upgrade INVENTORY", "cp-2: upgrade")
			o.RevertDisk("w-1", out)
			if losesKubelet {
				o.mustDamage("w-1", "program", "kubelet")
			}
		}
	}
	missesKey := func(verb string) func(*testing.T, *Operator) {
		return func(t *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.must(verb+" INVENTORY", verb+" --finish INVENTORY")
			o.RevertDisk("cp-1", before)
			o.must("apply INVENTORY")
			if st := o.Status(o.Current()); len(st.Unfinished) != 1 || st.Unfinished[0].Command != "ha-install "+verb+" INVENTORY" {
				t.Errorf("status: %+v", st.Unfinished)
			}
		}
	}
	takeAll(t, []sequence{
		{"from before a rotation of the CAs", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.must(beginRotation, finishRotation)
			o.RevertDisk("cp-2", before)
		}},
		{"from before a rotation of the CAs, and its certificates are renewed", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.must(beginRotation, finishRotation)
			o.RevertDisk("cp-2", before)
			o.fails("certs renew --all INVENTORY")
		}},
		{"from before a new key for Secrets", threeMasters, missesKey("certs rotate-encryption-key")},
		{"from before a new key for tokens", threeMasters, missesKey("certs rotate-service-account-key")},
		{"from before a move, whose rebuild loses another master", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.relocate()
			o.killAfter(moveHosts, "exchange")
			o.PowerOff("cp-1")
			o.RevertDisk("cp-2", before)
		}},
		{"from before a restore, while the masters have yet to start their keepalived", Layouts[6], func(t *testing.T, o *Operator) {
			backup, before := o.Backup(), o.World.CopyDisks()
			o.must("restore INVENTORY --from " + backup)
			o.toVIPOnMasters()
			configured := func([]string) bool { return o.World.Host("cp-1").Files[templates.KeepalivedPath].Content != nil }
			if err := o.Run("ha-install migrate endpoint INVENTORY", o.Current(), Kill{When: configured}); !errors.Is(err, ErrKilled) {
				t.Fatal(err)
			}
			o.RevertDisk("cp-3", before)
		}},
		{"of a worker that was out of service, during an upgrade", threeMasters, missesItsReturn(false)},
		{"of a worker that was out of service, during an upgrade, without a kubelet", threeMasters, missesItsReturn(true)},
		{"from before a rotation, whose finish stops at a balancer without keepalived", threeMasters, func(_ *testing.T, o *Operator) {
			o.mustDamage("lb-2", "program", "keepalived")
			o.PowerOff("lb-2")
			o.PowerOn("lb-2")
			before := o.World.CopyDisks()
			o.must(beginRotation)
			o.fails("certs rotate-ca --finish INVENTORY")
			o.RevertDisk("cp-1", before)
		}},
		{"from before a new VIP, and a rotation would copy its names", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.toOtherVIP()
			o.must("migrate endpoint INVENTORY")
			o.RevertDisk("cp-3", before)
			o.refuses(beginRotation, o.Current(), "on cp-3 lacks", "migrate endpoint")
		}},
		{"of a worker, from before a new VIP", threeMasters, missesEndpoint("w-1", 2)},
		{"of a master, from before a new VIP", threeMasters, missesEndpoint("cp-2", 2)},
		{"from before a move of all hosts, beside a bare master", fourMasters, func(_ *testing.T, o *Operator) {
			o.Reinstall("cp-1")
			before := o.World.CopyDisks()
			o.relocate()
			o.must(moveHosts)
			o.RevertDisk("cp-3", before)
		}},
		{"of a worker, from before a new local port, that then goes out of service", Layouts[5], func(t *testing.T, o *Operator) {
			missesEndpoint("w-1", 4)(t, o)
			o.must("maintenance begin INVENTORY w-1")
			o.AddMaster()
			o.must("apply INVENTORY")
		}},
		{"of a balancer, from before a join, during an upgrade", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.AddMaster()
			o.must("apply INVENTORY")
			o.toWantedVersion()
			o.killAfter("upgrade INVENTORY", "cp-2: upgrade")
			o.RevertDisk("lb-2", before)
		}},
		{"with the data from before a restore that has begun to serve", threeMasters, func(_ *testing.T, o *Operator) {
			backup := o.Backup()
			o.must("etcd defragment --all INVENTORY") // the tenant writes meanwhile
			before := o.World.CopyDisks()
			o.killAfter("restore INVENTORY --from "+backup, "cp-1: start-api")
			o.Reinstall("cp-2")
			o.RevertDisk("cp-3", before)
			o.must("recover INVENTORY")
		}},
		{"of a balancer, from before a new VIP, and an upgrade begins", threeMasters, func(t *testing.T, o *Operator) {
			missesEndpoint("lb-1", 2)(t, o)
			running := o.Current()
			o.toWantedVersion()
			o.refuses("upgrade INVENTORY", o.Current(), "lb-1 lacks the VIP")
			o.use(running)
		}},
		{"of a balancer, from before a new VIP, during an upgrade", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.Make(Move{What: "endpoint", Which: 2})
			o.must("migrate endpoint --finish INVENTORY")
			o.toWantedVersion()
			o.killAfter("upgrade INVENTORY", "cp-2: upgrade")
			o.RevertDisk("lb-1", before)
		}},
		{"of a balancer, from before a new VIP, and the other is to reboot", threeMasters, func(t *testing.T, o *Operator) {
			missesEndpoint("lb-1", 2)(t, o)
			_ = o.Run("ha-install reboot INVENTORY", o.Current(), Kill{}) // it may refuse
		}},
		{"of a balancer, from before the masters got a new VIP", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.toVIPOnMasters()
			o.must("migrate endpoint INVENTORY")
			o.RevertDisk("lb-1", before)
			o.must("apply INVENTORY")
		}},
		{"of half of the masters, from before a restore", fourMasters, func(_ *testing.T, o *Operator) {
			backup := o.Backup()
			o.pause() // the tenant writes meanwhile
			before := o.World.CopyDisks()
			o.must("restore INVENTORY --from " + backup)
			o.RevertDisk("cp-2", before)
			o.RevertDisk("cp-1", before)
		}},
		{"from before a new VIP, and IPv6 is to be added", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.Make(Move{What: "endpoint", Which: 2})
			o.RevertDisk("cp-3", before)
			running := o.Current()
			moveNetwork(o, Move{Which: 1})
			o.refuses("migrate network INVENTORY", o.Current(), "on cp-3 lacks", "migrate endpoint")
			o.use(running)
		}},
		{"of both masters that are left, from before a new VIP", Layouts[3], func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.Make(Move{What: "endpoint", Which: 1})
			o.RevertDisk("cp-3", before)
			o.pause()
			o.RevertDisk("cp-2", before)
			o.pause()
			o.Reinstall("cp-1")
		}},
		{"from before a new local port, whose second run was interrupted", Layouts[6], func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.Make(Move{What: "endpoint", Which: 4})
			o.killAfter("migrate endpoint --finish INVENTORY", "cp-3: record")
			o.RevertDisk("cp-2", before)
		}},
		{"from before the masters held the VIP, and another master is replaced", Layouts[6], func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.Make(Move{What: "endpoint", Which: 1})
			o.RevertDisk("cp-2", before)
			o.PowerOff("cp-1")
		}},
		{"from before a new local port", Layouts[6], missesEndpoint("cp-2", 4)},
		{"from before the masters held the VIP", Layouts[6], missesEndpoint("cp-2", 1)},
		{"from before IPv6", threeMasters, func(_ *testing.T, o *Operator) {
			before := o.World.CopyDisks()
			o.Make(Move{What: "network", Which: 1})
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
