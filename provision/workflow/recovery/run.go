package recovery

import (
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates/timing"
)

// Options configures the recovery of a cluster that lost quorum.
type Options struct {
	// Way is the operator's choice. WayNone picks the way that loses the least data.
	Way Way
	// Lost names the unreachable masters and balancers that the operator confirms are off and
	// will stay off.
	Lost []string
	// Agreed is the approved way from Plan. Any other way is a *StalePlanError. nil accepts
	// any way.
	Agreed *Way
	// Unplanned means that the operator has confirmed without a plan. The way that the run chooses first is then the agreed one.
	Unplanned bool
	// Backup says where to find backups and where to save the survivor's snapshot.
	Backup snapshot.Options
	// Expected holds further inputs to verify a backup: the openers that decrypt its keys.
	Expected backup.Expected

	planned *Way // if set, receives the way that a plan chose
}

// recovery is one run of `ha-install recover` on the reachable hosts.
type recovery struct {
	*node.Kit
	Options
	fullInventory *inventory.Cluster // includes unreachable hosts
	seen          map[string]state.Master
	balancerFacts map[string]node.HostFacts
	outside       []string // workers that are no Nodes
	// sick are the masters whose control plane could not start again, and sickBalancers the hosts whose HAProxy could not.
	sick, sickBalancers map[string]error
	withoutProgram      []string // sick masters that the run needs, and so repairs first
	verdict             quorum.Verdict
	facts               recoverFacts
	way                 Way
	why                 string
	full                bool               // etcd has quorum but rejects writes (NOSPACE)
	note                *state.RestoreNote // of the interrupted or latest recovery; nil if none
	best                backup.Manifest    // of facts.backup
	backups             backups
	archive             archive
	// moved means that the masters' files have other addresses than their members, so the old data cannot run again.
	moved bool
	// atOldAddress are the masters whose files have gone back to an address from before that move.
	atOldAddress []string
	// voters is the size of a moved cluster that may lose no acknowledged write, or 0.
	voters int

	mu          sync.Mutex
	offline     []offlineSnapshot // offline snapshots of unresponsive members
	offlineErrs []error           // errors of failed offline snapshots
	crashes     []string          // the last words of woken members that cannot start with their data
}

// offlineSnapshot describes a snapshot taken from a copy of a host's etcd data.
type offlineSnapshot struct {
	host     string
	revision int64
	cluster  quorum.MemberID
	member   quorum.MemberID
	version  string
	size     int64 // of the snapshot's file
}

// unresponsive returns the masters that have data but whose etcd does not answer.
func (rc *recovery) unresponsive() []inventory.Host {
	var all []inventory.Host
	for i, ih := range rc.fullInventory.ControlPlanes() {
		if m := rc.facts.masters[i]; slices.Contains(rc.facts.survivors(), m.name) && !m.answers {
			all = append(all, ih)
		}
	}
	return all
}

// unreachableHosts returns the unreachable masters and balancers, which we can neither stop nor
// reconfigure.
func (rc *recovery) unreachableHosts() []inventory.Host {
	return slices.DeleteFunc(slices.Clone(rc.fullInventory.Spec.Hosts), func(ih inventory.Host) bool {
		_, here := rc.Cluster.HostByName(ih.Name)
		return here || ih.Role == inventory.RoleWorker
	})
}

// awaitQuorum waits for the started members to reach quorum.
func (rc *recovery) awaitQuorum(what string) []phase.Stage {
	check := gate.QuorumWith(rc.Session, quorum.Want{What: what, NoSpace: true})
	return []phase.Stage{phase.One(phase.Phase{Name: "quorum", Gate: []phase.Check{check}, GateTimeout: timing.RestartTimeout})}
}
