package restore

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestTargetsNewHosts(t *testing.T) {
	t.Parallel()
	bare := state.Master{}
	marked := state.Master{Marker: state.Marker{Cluster: "prod"}}
	removed := state.Master{Marker: state.Marker{Removed: "2026-11-23"}}
	master := state.Master{Marker: state.Marker{Cluster: "prod", CASHA256: "ab", Established: true}}
	started := state.Master{Marker: state.Marker{Cluster: "prod", CASHA256: "ab"}, Note: &state.RestoreNote{NewHosts: true}}
	made := state.Master{Marker: state.Marker{Cluster: "prod", CASHA256: "ab", Established: true}, Note: &state.RestoreNote{NewHosts: true, Done: true}}
	inPlace := state.Master{Marker: state.Marker{Cluster: "prod", CASHA256: "ab", Established: true}, Note: &state.RestoreNote{}}
	stranger := state.Master{Marker: state.Marker{Cluster: "staging"}}
	// From an earlier attempt, on a host that has come back.
	early := state.Master{Marker: state.Marker{Cluster: "prod", CASHA256: "ab", Established: true}, Note: &state.RestoreNote{NewHosts: true, Token: "prod-0", From: "b", By: "ops", Began: time.Unix(0, 0)}}
	late := state.Master{Note: &state.RestoreNote{NewHosts: true, Token: "prod-1", Began: time.Unix(60, 0)}}
	leftover := state.Master{RestoreFacts: state.RestoreFacts{Data: true}}
	for _, test := range []struct {
		says    string
		masters [3]state.Master
		bare    bool
		refused string
	}{
		{"all are masters of the cluster", [3]state.Master{master, master, master}, false, ""},
		{"all are bare", [3]state.Master{bare, bare, bare}, true, ""},
		{"their markers have only the cluster name", [3]state.Master{marked, bare, marked}, true, ""},
		{"they were removed from a cluster before", [3]state.Master{removed, bare, bare}, true, ""},
		{"one is bare", [3]state.Master{master, bare, master}, false, "cp-2 is not a master of cluster prod, but cp-1, cp-3 is"},
		{"one is not", [3]state.Master{bare, bare, master}, false, "cp-1, cp-2 is not a master of cluster prod, but cp-3 is"},
		{"one has unknown etcd data", [3]state.Master{bare, leftover, bare}, false, "cp-1, cp-3 is not a master"},
		{"one belongs to another cluster", [3]state.Master{bare, stranger, bare}, false, "cp-1, cp-3 is not a master"},
		{"an earlier run started on bare hosts", [3]state.Master{started, marked, marked}, true, ""},
		{"it has finished on one of them", [3]state.Master{made, started, started}, true, ""},
		{"it has finished", [3]state.Master{made, made, made}, false, ""},
		{"one is from an abandoned attempt, the others from a finished one", [3]state.Master{made, early, made}, false, "started on cp-2 and abandoned: its data does not belong to the cluster of cp-1, cp-3\nwhy: ops started it at 1970-01-01"},
		{"the others are masters that were never restored", [3]state.Master{early, master, bare}, false, "started on cp-1 and abandoned"},
		{"two were left", [3]state.Master{early, early, made}, false, "remove cp-1, cp-2 from the inventory"},
		{"the others have an interrupted in-place restore", [3]state.Master{inPlace, inPlace, early}, false, "started on cp-3 and abandoned"},
		{"a later try was interrupted", [3]state.Master{late, early, bare}, false, "started on cp-2 and abandoned: its data does not belong to the cluster of cp-1\n"},
		{"only one interrupted attempt exists", [3]state.Master{bare, early, early}, true, ""},
		{"a restore of the masters was interrupted", [3]state.Master{inPlace, master, master}, false, ""},
	} {
		seen := map[string]state.Master{"cp-1": test.masters[0], "cp-2": test.masters[1], "cp-3": test.masters[2]}
		got, err := targetsNewHosts(clusters.Prod(), seen)
		if got != test.bare || (err == nil) != (test.refused == "") || err != nil && !strings.Contains(err.Error(), test.refused) {
			t.Errorf("%s: onto bare hosts %t, error %v", test.says, got, err)
		}
	}
}

func TestOldMemberAddresses(t *testing.T) {
	t.Parallel()
	m := backup.Manifest{Members: []backup.Member{{PeerURL: "https://198.51.100.21:2380"}, {PeerURL: "https://198.51.100.77:2380"}, {PeerURL: "https://[2001:db8::7]:2380"}}}
	if got := oldMemberAddresses(clusters.Prod(), m); !slices.Equal(got, []string{"198.51.100.77", "2001:db8::7"}) {
		t.Errorf("%q", got)
	}
}
