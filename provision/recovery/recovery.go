package recovery

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcddata"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/restore"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/state"
	"github.com/ha-install/ha-install/provision/status"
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
	verdict       quorum.Verdict
	facts         recoverFacts
	way           Way
	why           string
	full          bool               // etcd has quorum but rejects writes (NOSPACE)
	note          *state.RestoreNote // of the interrupted or latest recovery; nil if none
	best          backup.Manifest    // of facts.backup

	mu          sync.Mutex
	offline     []offlineSnapshot // offline snapshots of unresponsive members
	offlineErrs []error           // errors of failed offline snapshots
}

// Workflow restores quorum on the reachable masters with the least data loss, then joins
// bare ones. It resumes an interrupted run. If the cluster has quorum, it only joins the
// masters that do not vote. Before rebuilding etcd, it returns *ConflictError unless every
// unreachable master and balancer is declared lost, and *AliveError if one responds to a
// probe.
func Workflow(o Options) session.Workflow {
	return session.Workflow{Verb: "recover", DuringRestore: true, Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		rc, err := newRecovery(s, o)
		if err != nil {
			return session.Job{}, err
		}
		// Each step of a recovery changes what the next one finds, so there is no fixed list.
		return session.Job{Hosts: rc.Session, Begin: rc.assess, Then: rc.execute, Preview: rc.preview, Inputs: rc.PlanInputs, Summary: rc.summary}, nil
	}}
}

// Plan returns what the workflow would do, and by which way. tell receives the
// observed state and the expected data loss.
func Plan(ctx context.Context, s *session.Session, o Options, tell func(string)) (session.Plan, Way, error) {
	var way Way
	o.planned = &way
	p, err := Workflow(o).Plan(ctx, s, tell)
	return p, way, err
}

// newRecovery narrows the session to the reachable hosts.
func newRecovery(s *session.Session, o Options) (*recovery, error) {
	if len(s.Connected(s.Cluster.ControlPlanes())) == 0 {
		if err := s.RequireMasters(); err != nil {
			return nil, err
		}
	}
	here := s.ConnectedSubset()
	here.ExpectMembers(s.Cluster)
	return &recovery{Kit: &node.Kit{Session: here}, Options: o, fullInventory: s.Cluster}, nil
}

// assess probes every member and data directory, and chooses the way.
func (rc *recovery) assess(ctx context.Context) (err error) {
	if rc.seen, err = rc.ReadMasters(ctx); err != nil {
		return err
	}
	rc.verdict = rc.Etcd.ProbeSettled(ctx, etcd.Options{ReadOnly: true, Inputs: true})
	if err := state.RejectAbandonedRestore(rc.fullInventory, rc.seen); err != nil {
		return err
	}
	if rc.note = rc.lastNote(); rc.note != nil && rc.note.NewHosts && !rc.note.Done {
		return state.UnfinishedRestoreError(*rc.note, "its hosts")
	}
	rc.full = rc.isFull(ctx)
	rc.facts = rc.gather()
	if err := status.RequireValidCertificates(ctx, rc.Session, rc.reusableMasters(), inventory.NotIn(rc.Cluster, rc.fullInventory.Spec.Hosts)); err != nil {
		return err
	}
	if err := rc.bestBackup(ctx); err != nil {
		return err
	}
	if rc.way, rc.why, err = rc.facts.choose(rc.Way); err != nil {
		return err
	}
	return rc.checkLost(ctx)
}

// summary describes the observed state, the chosen way and the expected data loss.
func (rc *recovery) summary() string {
	var b strings.Builder
	for _, m := range rc.facts.masters {
		fmt.Fprintf(&b, "%-9s%s\n", m.name, m)
	}
	if rc.facts.backup != "" {
		fmt.Fprintf(&b, "backup   %s: revision %d, of %s\n", rc.facts.backup, rc.best.Snapshot.Revision, rc.best.Time.UTC().Format(time.DateTime+"Z"))
	} else {
		fmt.Fprintf(&b, "backup   none intact in %s\n", rc.Backup.Directory)
	}
	fmt.Fprintf(&b, "way      %s: %s", cmp.Or(string(rc.way), "none"), rc.why)
	switch rc.way {
	case WaySurvivor:
		b.WriteString("\nlost     nothing that the survivor knows to be committed. If another master was the etcd leader, writes acknowledged in the last heartbeat (0.1 s) may be missing. If the survivor went offline before the others, all later writes are missing")
		if len(rc.unresponsive()) > 0 {
			b.WriteString("\n         A restarted etcd does not answer. Recovery uses its whole log, so unacknowledged writes may be applied too")
		}
	case WayBackup:
		fmt.Fprintf(&b, "\nlost     %s", etcddata.LossOf(rc.best, rc.verdict, time.Now()))
	}
	if away := inventory.HostNames(rc.unreachableHosts()); len(away) > 0 && rc.excludesUnreachable() {
		fmt.Fprintf(&b, "\nwarning  %s cannot be reached. If they are only off, power them on instead: then no data is lost.", strings.Join(away, ", "))
		b.WriteString("\n         They must not serve after the cluster is rebuilt: the balancers will exclude them, and they cannot rejoin with their data")
		if rc.fullInventory.Spec.LoadBalancer.Mode == inventory.BalancerExternal {
			b.WriteString("\n         Configure your external balancer to send clients only to the remaining masters")
		}
	}
	if rc.excludesUnreachable() {
		for _, w := range etcddata.LoweredQuotaWarnings(rc.fullInventory, rc.verdict) {
			b.WriteString("\nwarning  " + w)
		}
	}
	if names := rc.unconfirmedLost(); len(names) > 0 {
		fmt.Fprintf(&b, "\nneeds    --lost %s: confirms that they are off and will stay off", strings.Join(inventory.HostNames(rc.unreachableHosts()), ","))
	}
	return b.String()
}

// summaryData is the machine-readable summary.
func (rc *recovery) summaryData() phase.Data {
	type master struct {
		Name     string `json:"name"`
		Seen     string `json:"seen"`
		Revision int64  `json:"revision,omitempty"`
	}
	var masters []master
	for _, m := range rc.facts.masters {
		masters = append(masters, master{m.name, m.String(), m.revision})
	}
	return phase.Data{"recover": map[string]any{"way": cmp.Or(rc.way, "none"), "why": rc.why, "masters": masters, "backup": rc.facts.backup, "away": inventory.HostNames(rc.unreachableHosts())}}
}

// participates reports whether a host takes part in the rebuild. A master does if it is reachable
// and intact or, when resuming, if the interrupted recovery included it.
func (rc *recovery) participates(ih inventory.Host) bool {
	m := rc.seen[ih.Name]
	switch {
	case ih.Role != inventory.RoleControlPlane:
		return true
	case rc.way == WayFinish:
		return rc.note.Includes(ih) && !slices.Contains(rc.facts.excluded, ih.Name)
	}
	return m.MissingFile == "" && m.Marker.CASHA256 != ""
}

// execute carries out the chosen way, until every reachable master votes.
func (rc *recovery) execute(ctx context.Context, run *phase.Runner) error {
	if err := rc.announce(ctx, run, "look"); err != nil {
		return err
	}
	if err := rc.checkApproved(); err != nil {
		return err
	}
	if err := rc.startMembers(ctx, run); err != nil {
		return err
	}
	switch rc.way {
	case WaySurvivor, WayBackup, WayFinish:
		if err := rc.rebuild(ctx, run); err != nil {
			return err
		}
	case WayClean:
		if err := run.Run(ctx, rc.resetReturned()); err != nil {
			return err
		}
	}
	if rollBack := rc.abandonIfQuorate(); len(rollBack) > 0 {
		if err := run.Run(ctx, rollBack); err != nil {
			return err
		}
	}
	return rc.joinBareMasters(ctx, run)
}

// startMembers starts the members that are stopped, and reads the data of those that stay
// silent. Either may change the way.
func (rc *recovery) startMembers(ctx context.Context, run *phase.Runner) error {
	if restart := rc.restartUnresponsive(); rc.way == WaySurvivor && len(restart) > 0 {
		if err := run.Run(ctx, restart); err != nil {
			return err
		}
		if err := rc.reassess(ctx, run); err != nil {
			return err
		}
	}
	switch {
	case rc.way == WayBringBack:
		if err := run.Run(ctx, rc.bringBack()); err != nil {
			return err
		}
		if err := run.Run(ctx, rc.awaitQuorum("brought back")); err != nil {
			return fmt.Errorf("%w\nthe started members did not reach quorum; --way survivor rebuilds the cluster from the most advanced one", err)
		}
		rc.Way = WayNone
		return rc.reassess(ctx, run)
	case rc.way == WaySurvivor && len(rc.unresponsive()) > 0:
		if err := run.Run(ctx, rc.takeOfflineSnapshots()); err != nil {
			return err
		}
		return rc.reassess(ctx, run)
	}
	return nil
}

// announce reports the summary as a phase with the given name.
func (rc *recovery) announce(ctx context.Context, run *phase.Runner, name string) error {
	return run.Run(ctx, []phase.Stage{phase.One(phase.Announce(name, rc.summary(), rc.summaryData()))})
}

// reassess chooses the way again after members were started: they may now report a
// revision or have quorum.
func (rc *recovery) reassess(ctx context.Context, run *phase.Runner) error {
	if err := rc.assess(ctx); err != nil {
		return err
	}
	if err := rc.announce(ctx, run, "look-again"); err != nil {
		return err
	}
	if rc.way.rebuilds() {
		return rc.checkApproved()
	}
	return nil
}

// rebuild rebuilds the cluster from one snapshot on the remaining masters.
func (rc *recovery) rebuild(ctx context.Context, run *phase.Runner) error {
	from := rc.facts.backup
	if rc.way == WaySurvivor {
		if err := run.Run(ctx, []phase.Stage{phase.One(rc.snapshotSurvivor(&from))}); err != nil {
			return err
		}
	}
	if len(rc.offline)+len(rc.offlineErrs) > 0 {
		if err := run.Run(ctx, rc.removeOfflineSnapshots()); err != nil {
			return err
		}
	}
	r, err := rc.prepareRestore(ctx, from)
	if err != nil {
		return err
	}
	if err := r.Begin(ctx); err != nil {
		return err
	}
	return run.Run(ctx, r.Stages())
}

// prepareRestore returns a restore for the remaining masters.
func (rc *recovery) prepareRestore(ctx context.Context, from string) (*restore.InPlace, error) {
	o := restore.Options{From: from, Expected: rc.Expected, Again: true, Backup: rc.Backup}
	if rc.way == WayFinish {
		return rc.restoreFromSource(etcddata.SourceOfNote(*rc.note), o), nil
	}
	source, err := etcddata.VerifiedSource(ctx, o.From, o.Expected, rc.Cluster.Metadata.Name)
	if err != nil {
		return nil, err
	}
	return rc.restoreFromSource(source, o), nil
}

// canFinish reports whether the interrupted recovery's snapshot still exists, locally or
// on a master. If not, nothing was stopped yet: masters stop only after they receive it.
func (rc *recovery) canFinish() bool {
	if info, err := os.Stat(etcddata.SourceOfNote(*rc.note).File); err == nil && info.Size() == rc.note.Bytes {
		return true
	}
	for _, m := range rc.seen {
		if m.Pushed || m.Token == rc.note.Token || m.Unpacked == rc.note.Token {
			return true
		}
	}
	return false
}

func (rc *recovery) restoreFromSource(source etcddata.Source, o restore.Options) *restore.InPlace {
	here := rc.Only(rc.participates)
	r := &restore.InPlace{
		Rebuild: &etcddata.Rebuild{Kit: &node.Kit{Session: here}, Source: source},
		Options: o, Verb: "recover", FullCluster: rc.fullInventory, SourceIsCurrent: rc.way == WaySurvivor, Lost: rc.Lost, BeforeStop: rc.fenceOldCluster,
	}
	if len(rc.facts.excluded) > 0 {
		r.PartialResume, r.BeforeStop = rc.note, rc.fenceExcluded
		here.ExpectMembers(rc.fullInventory)
	}
	for _, ih := range rc.fullInventory.Spec.Hosts {
		if _, in := here.Cluster.HostByName(ih.Name); !in {
			r.Skipped = append(r.Skipped, ih.Name)
		}
	}
	return r
}
