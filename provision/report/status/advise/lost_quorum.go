package advise

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// withLostQuorum puts the loss of quorum before the silent masters that explain it, since one command deals with them all.
func (c *diagnosis) withLostQuorum(causes []facts.Cause) []facts.Cause {
	if c.st.Quorum.State != quorum.NoQuorum || c.st.FromMaster || len(causes) == 0 {
		return causes
	}
	first := causes[0]
	if way, _ := first.Note.First(); first.Kind != "host-unreachable" || !c.st.IsMaster(first.Host) || way != facts.PlanRecover {
		return causes
	}
	lost := facts.Cause{Kind: "no-quorum", Component: "etcd"}
	lost.Text = "etcd has lost quorum, and there is no answer over SSH from " + strings.Join(c.away(inventory.RoleControlPlane), ", ")
	const note = "Power on what is only off: then nothing is lost, and the cluster recovers by itself. " +
		"Otherwise this command shows the way back, and what it would lose. It changes nothing."
	return slices.Insert(causes, 0, lost.ShownBy(facts.PlanRecover, note))
}
