package gatekeeper

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/state"
)

func TestTheLaterOfAResetAndARecoveryLeadsOn(t *testing.T) {
	var c inventory.Cluster
	c.Metadata.Name = "prod"
	c.Spec.Hosts = []inventory.Host{{Name: "cp-1", Address: "198.51.100.21", Role: inventory.RoleControlPlane}}
	for takenDown, want := range map[string]string{
		"2026-05-01T12:01:00Z by ops, without a backup": "ha-install reset INVENTORY",
		"2026-05-01T11:59:00Z by ops, without a backup": "ha-install recover INVENTORY",
		"at some time": "ha-install recover INVENTORY",
		"":             "ha-install recover INVENTORY",
	} {
		found := Find(&c, Reading{Hosts: map[string]Host{"cp-1": {
			Marker: state.Marker{Cluster: "prod", Established: true, TakenDown: takenDown},
			Note:   &state.RestoreNote{Verb: "recover", Began: time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)},
		}}})
		if refusal := Admit("apply", found).Refusal; refusal == nil || !strings.Contains(refusal.Error(), want) || found.Findings[0].Command.String() != want {
			t.Errorf("reset %q: %v, %+v; want %s", takenDown, refusal, found.Findings, want)
		}
	}
}
