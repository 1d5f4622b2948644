package recovery

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
)

func TestChooseWay(t *testing.T) {
	with := func(name string) recoveryMaster {
		return recoveryMaster{name: name, data: true, answers: true, revision: 7}
	}
	gone := func(name string) recoveryMaster { return recoveryMaster{name: name} }
	away := func(name string) recoveryMaster { return recoveryMaster{name: name, unreachable: true} }
	damaged := func(name string) recoveryMaster {
		return recoveryMaster{name: name, data: true, damage: diagnose.DamagedData}
	}
	outOfRange := func(name string) recoveryMaster {
		return recoveryMaster{name: name, data: true, damage: diagnose.LogOutOfRange}
	}
	of := func(cluster quorum.MemberID, m recoveryMaster) recoveryMaster { m.cluster = cluster; return m }
	for _, test := range []struct {
		says   string
		f      recoverFacts
		chosen Way
		want   Way
		refuse string // part of the error; "" for none
	}{
		{says: "all is well", f: recoverFacts{quorum: true, masters: []recoveryMaster{with("a"), with("b"), with("c")}}, want: WayNone},
		{says: "two are unreachable", f: recoverFacts{masters: []recoveryMaster{with("a"), away("b"), away("c")}}, want: WaySurvivor},
		{says: "two have lost their data, a backup is there", f: recoverFacts{backup: "x", masters: []recoveryMaster{with("a"), gone("b"), gone("c")}}, want: WaySurvivor},
		{says: "two have their data and do not run", f: recoverFacts{masters: []recoveryMaster{{name: "a", data: true}, {name: "b", data: true}, away("c")}}, want: WayBringBack},
		{says: "the same, and the operator wants the survivor", f: recoverFacts{masters: []recoveryMaster{{name: "a", data: true}, {name: "b", data: true}, away("c")}}, chosen: WaySurvivor, want: WaySurvivor},
		{says: "two are damaged", f: recoverFacts{masters: []recoveryMaster{with("a"), damaged("b"), damaged("c")}}, want: WaySurvivor},
		{says: "they cannot be brought back on request", f: recoverFacts{masters: []recoveryMaster{with("a"), damaged("b"), outOfRange("c")}}, chosen: WayBringBack, refuse: "cannot start with the data of b, c"},
		{says: "one is damaged, and two are stopped", f: recoverFacts{masters: []recoveryMaster{{name: "a", data: true}, {name: "b", data: true}, damaged("c")}}, want: WayBringBack},
		{says: "all are damaged", f: recoverFacts{backup: "x", masters: []recoveryMaster{damaged("a"), damaged("b"), damaged("c")}}, want: WayBackup},
		{says: "the same without a backup", f: recoverFacts{masters: []recoveryMaster{damaged("a"), damaged("b"), damaged("c")}}, refuse: "cannot start with the data of a, b, c"},
		{says: "old data is better than none", f: recoverFacts{masters: []recoveryMaster{outOfRange("a"), damaged("b"), damaged("c")}}, want: WaySurvivor},
		{says: "all data is lost", f: recoverFacts{backup: "x", masters: []recoveryMaster{gone("a"), gone("b"), gone("c")}}, want: WayBackup},
		{says: "all data is lost, and there is no backup", f: recoverFacts{masters: []recoveryMaster{gone("a"), gone("b"), away("c")}}, refuse: "power c on"},
		{says: "the survivor lacks its keys", f: recoverFacts{masters: []recoveryMaster{{name: "a", data: true, missingFile: "/etc/kubernetes/pki/ca.key"}, away("b"), away("c")}}, refuse: "restore that file"},
		{says: "--way backup without a backup", f: recoverFacts{masters: []recoveryMaster{with("a"), away("b"), away("c")}}, chosen: WayBackup, refuse: "--way backup"},
		{says: "one is not enough to bring back", f: recoverFacts{masters: []recoveryMaster{with("a"), away("b"), away("c")}}, chosen: WayBringBack, refuse: "quorum needs 2 of 3"},
		{says: "a recovery was interrupted", f: recoverFacts{interrupted: true, masters: []recoveryMaster{with("a"), away("b"), away("c")}}, want: WayFinish},
		{says: "old members came back, and are a majority", f: recoverFacts{quorum: true, masters: []recoveryMaster{with("a"), {name: "b", data: true, returned: true}, {name: "c", data: true, returned: true}}}, want: WayClean},
		{says: "the survivor had fallen behind the backup", f: recoverFacts{backup: "x", backupRevision: 9, backupCluster: 3, masters: []recoveryMaster{of(3, with("a")), away("b"), away("c")}}, want: WayBackup},
		{says: "the backup is from another history", f: recoverFacts{backup: "x", backupRevision: 9, backupCluster: 4, masters: []recoveryMaster{of(3, with("a")), away("b"), away("c")}}, want: WaySurvivor},
		{says: "the survivor is ahead of the backup", f: recoverFacts{backup: "x", backupRevision: 6, backupCluster: 3, masters: []recoveryMaster{of(3, with("a")), away("b"), away("c")}}, want: WaySurvivor},
		{says: "the survivor lacks its keys, and there is a backup that is older", f: recoverFacts{backup: "x", masters: []recoveryMaster{{name: "a", data: true, missingFile: "/etc/kubernetes/pki/ca.key"}, away("b"), away("c")}}, refuse: "--way backup, which loses"},
		{says: "the same, and the operator wants the backup", f: recoverFacts{backup: "x", masters: []recoveryMaster{{name: "a", data: true, missingFile: "/etc/kubernetes/pki/ca.key"}, away("b"), away("c")}}, chosen: WayBackup, want: WayBackup},
		{says: "a participant of the interrupted run is lost too", f: recoverFacts{interrupted: true, stuck: []string{"b"}, backup: "x", masters: []recoveryMaster{with("a"), away("b"), away("c")}}, refuse: "--way backup --lost b"},
		{says: "the same, and the operator starts over", f: recoverFacts{interrupted: true, stuck: []string{"b"}, backup: "x", masters: []recoveryMaster{with("a"), away("b"), away("c")}}, chosen: WayBackup, want: WayBackup},
		{says: "the others are the new cluster", f: recoverFacts{interrupted: true, quorum: true, stuck: []string{"b"}, excluded: []string{"b"}, backup: "x", masters: []recoveryMaster{with("a"), away("b"), with("c")}}, want: WayFinish},
		{says: "the same, and the operator would throw it away", f: recoverFacts{interrupted: true, quorum: true, stuck: []string{"b"}, excluded: []string{"b"}, backup: "x", masters: []recoveryMaster{with("a"), away("b"), with("c")}}, chosen: WayBackup, refuse: "has its quorum"},
		{says: "a restore has stopped some, and one that takes part is lost", f: recoverFacts{interrupted: true, quorum: true, preferRollBack: true, stuck: []string{"b"}, backup: "x", masters: []recoveryMaster{with("a"), away("b"), {name: "c", data: true}}}, want: WayBringBack},
		{says: "the same, and too few are left", f: recoverFacts{interrupted: true, preferRollBack: true, stuck: []string{"b", "c"}, backup: "x", masters: []recoveryMaster{with("a"), away("b"), away("c")}}, refuse: "--way backup --lost b,c"},
		{says: "etcd is full", f: recoverFacts{full: true, masters: []recoveryMaster{with("a"), with("b"), with("c")}}, refuse: "ha-install etcd alarms disarm"},
		{says: "etcd is full, and only one member has an alarm", f: recoverFacts{full: true, quorum: true, masters: []recoveryMaster{with("a"), with("b"), with("c")}}, refuse: "ha-install etcd alarms disarm"},
		{says: "the same, and a way is chosen", f: recoverFacts{full: true, masters: []recoveryMaster{with("a"), with("b"), with("c")}}, chosen: WaySurvivor, refuse: "ha-install etcd alarms disarm"},
		{says: "etcd is full, and a master is unreachable", f: recoverFacts{full: true, masters: []recoveryMaster{with("a"), with("b"), away("c")}}, refuse: "ha-install etcd alarms disarm"},
		{says: "the same, and the operator says so", f: recoverFacts{full: true, masters: []recoveryMaster{with("a"), with("b"), away("c")}}, chosen: WaySurvivor, want: WaySurvivor},
		{says: "an interrupted restore is at its quota", f: recoverFacts{interrupted: true, full: true, masters: []recoveryMaster{with("a"), with("b"), with("c")}}, want: WayFinish},
		{says: "a restore started on a healthy cluster", f: recoverFacts{oldQuorum: true, quorum: true, masters: []recoveryMaster{with("a"), with("b"), with("c")}}, want: WayBringBack},
		{says: "the same, and the operator says so", f: recoverFacts{oldQuorum: true, quorum: true, masters: []recoveryMaster{with("a"), with("b"), with("c")}}, chosen: WayBringBack, want: WayBringBack},
		{says: "the same, and the operator wants a backup", f: recoverFacts{oldQuorum: true, quorum: true, backup: "x", masters: []recoveryMaster{with("a"), with("b"), with("c")}}, chosen: WayBackup, refuse: "has its quorum"},
		{says: "a way is chosen, and quorum holds", f: recoverFacts{quorum: true, masters: []recoveryMaster{with("a"), with("b"), away("c")}}, chosen: WaySurvivor, refuse: "has its quorum"},
		{says: "members are to be brought back, and quorum holds", f: recoverFacts{quorum: true, masters: []recoveryMaster{with("a"), with("b"), away("c")}}, chosen: WayBringBack, want: WayNone},
		{says: "nothing new has started, and all have their data", f: recoverFacts{interrupted: true, canRollBack: true, preferRollBack: true, masters: []recoveryMaster{with("a"), with("b"), with("c")}}, want: WayBringBack},
		{says: "some have new data, and the old ones beside", f: recoverFacts{interrupted: true, canRollBack: true, masters: []recoveryMaster{with("a"), {name: "b", data: true, abandonedData: true, oldDataAside: true}, away("c")}}, want: WayFinish},
		{says: "the same, and a rollback is chosen", f: recoverFacts{interrupted: true, canRollBack: true, masters: []recoveryMaster{with("a"), {name: "b", data: true, abandonedData: true, oldDataAside: true}, away("c")}}, chosen: WayBringBack, want: WayBringBack},
		{says: "a rollback is chosen, and too few have the old data", f: recoverFacts{interrupted: true, canRollBack: true, masters: []recoveryMaster{with("a"), {name: "b", data: true, abandonedData: true}, away("c")}}, chosen: WayBringBack, refuse: "1 reachable masters have their old data"},
		{says: "a rollback is chosen, but the new cluster serves", f: recoverFacts{interrupted: true, quorum: true, masters: []recoveryMaster{with("a"), with("b"), with("c")}}, chosen: WayBringBack, refuse: "the new cluster has started"},
		{says: "bare masters came", f: recoverFacts{quorum: true, masters: []recoveryMaster{with("a"), {name: "b", bare: true}, away("c")}}, want: WayJoin},
		{says: "one master has lost its data, the others hold quorum", f: recoverFacts{quorum: true, masters: []recoveryMaster{with("a"), with("b"), gone("c")}}, want: WayNone},
	} {
		got, why, err := test.f.choose(test.chosen)
		switch {
		case test.refuse != "":
			if err == nil || !strings.Contains(err.Error(), test.refuse) {
				t.Errorf("%s: %q, error %v, want a refusal with %q", test.says, got, err, test.refuse)
			}
		case err != nil || got != test.want || why == "":
			t.Errorf("%s: %q (%s), error %v, want %q", test.says, got, why, err, test.want)
		}
	}
}

func TestARunOfAnOlderReleaseResumesWhateverTheWay(t *testing.T) {
	f := recoverFacts{interrupted: true, snapshot: "backups/survivor", backup: "backups/nightly", masters: []recoveryMaster{{name: "a", data: true}}}
	got, why, err := f.choose(WayBackup)
	if err != nil || got != WayFinish || !strings.Contains(why, "from backups/survivor; --way backup chooses no other") {
		t.Errorf("%q (%s), %v", got, why, err)
	}
}
