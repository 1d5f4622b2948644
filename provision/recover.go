package provision

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
)

// RecoverOptions configures the recovery of a cluster that lost quorum.
type RecoverOptions struct {
	// Way is the operator's choice. WayNone picks the way that loses the least data.
	Way RecoverWay
	// Lost names the unreachable masters and balancers that the operator confirms are off and
	// will stay off.
	Lost []string
	// Agreed is the approved way from PlanRecover. Any other way is a *MovedError. nil accepts
	// any way.
	Agreed *RecoverWay
	// Backup says where to find backups and where to save the survivor's snapshot.
	Backup BackupOptions
	// Expected holds further inputs to verify a backup: the openers that decrypt its keys.
	Expected backup.Expected

	planned *RecoverWay // if set, receives the way that a plan chose
}

// recovery is one run of `ha-install recover` on the reachable hosts.
type recovery struct {
	*apply
	RecoverOptions
	whole *inventory.Cluster // includes unreachable hosts
	seen  map[string]masterSeen
	now   etcd.Verdict
	facts recoverFacts
	way   RecoverWay
	why   string
	full  bool            // etcd has quorum but rejects writes (NOSPACE)
	note  *restoreNote    // of the interrupted or latest recovery; nil if none
	best  backup.Manifest // of facts.backup

	mu     sync.Mutex
	read   []dataRead // offline snapshots of unresponsive members
	unread []error    // errors of failed offline snapshots
}

// RecoverWorkflow restores quorum on the reachable masters with the least data loss, then joins
// bare ones. It resumes an interrupted run. If the cluster has quorum, it only joins the
// masters that do not vote. Before rebuilding etcd, it returns *ConflictError unless every
// unreachable master and balancer is declared lost, and *AliveError if one responds to a
// probe.
func RecoverWorkflow(o RecoverOptions) Workflow {
	return Workflow{Verb: "recover", DuringRestore: true, Open: func(_ context.Context, s *Site) (Job, error) {
		rc, err := newRecovery(s, o)
		if err != nil {
			return Job{}, err
		}
		// Each step of a recovery changes what the next one finds, so there is no fixed list.
		return Job{Hosts: rc.Site, Begin: rc.begin, Then: rc.goOn, Preview: rc.preview, Inputs: rc.planInputs, Summary: rc.outlook}, nil
	}}
}

// PlanRecover returns what the workflow would do, and by which way. tell receives the
// observed state and the expected data loss.
func PlanRecover(ctx context.Context, s *Site, o RecoverOptions, tell func(string)) (Plan, RecoverWay, error) {
	var way RecoverWay
	o.planned = &way
	p, err := RecoverWorkflow(o).Plan(ctx, s, tell)
	return p, way, err
}

// newRecovery narrows the session to the reachable hosts.
func newRecovery(s *Site, o RecoverOptions) (*recovery, error) {
	if len(s.connected(s.Cluster.ControlPlanes())) == 0 {
		if err := s.requireMasters(); err != nil {
			return nil, err
		}
	}
	here := s.ofTheConnected()
	here.ExpectMembers(s.Cluster)
	return &recovery{apply: &apply{Site: here}, RecoverOptions: o, whole: s.Cluster}, nil
}

// begin probes every member and data directory, and chooses the way.
func (rc *recovery) begin(ctx context.Context) (err error) {
	if rc.seen, err = rc.seeMasters(ctx); err != nil {
		return err
	}
	rc.now = rc.members.Judge(ctx, etcd.Options{ReadOnly: true, Inputs: true})
	if err := givenUp(rc.whole, rc.seen); err != nil {
		return err
	}
	if rc.note = rc.lastNote(); rc.note != nil && rc.note.Onto && !rc.note.Done {
		return halfDone(*rc.note, "its hosts")
	}
	rc.full = rc.isFull(ctx)
	rc.facts = rc.gather()
	if err := rc.inDate(ctx, rc.takingPart(), notIn(rc.Cluster, rc.whole.Spec.Hosts)); err != nil {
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

// outlook describes the observed state, the chosen way and the expected data loss.
func (rc *recovery) outlook() string {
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
		if len(rc.silent()) > 0 {
			b.WriteString("\n         A restarted etcd does not answer. Recovery uses its whole log, so unacknowledged writes may be applied too")
		}
	case WayBackup:
		fmt.Fprintf(&b, "\nlost     %s", lossOf(rc.best, rc.now, time.Now()))
	}
	if away := namesOf(rc.away()); len(away) > 0 && rc.leavesBehind() {
		fmt.Fprintf(&b, "\nwarning  %s cannot be reached. If they are only off, power them on instead: then no data is lost.", strings.Join(away, ", "))
		b.WriteString("\n         They must not serve after the cluster is rebuilt: the balancers will exclude them, and they cannot rejoin with their data")
		if rc.whole.Spec.LoadBalancer.Mode == inventory.BalancerExternal {
			b.WriteString("\n         Configure your external balancer to send clients only to the remaining masters")
		}
	}
	if rc.leavesBehind() {
		for _, w := range lowered(rc.whole, rc.now) {
			b.WriteString("\nwarning  " + w)
		}
	}
	if names := rc.unsaid(); len(names) > 0 {
		fmt.Fprintf(&b, "\nneeds    --lost %s: confirms that they are off and will stay off", strings.Join(namesOf(rc.away()), ","))
	}
	return b.String()
}

// data is the machine-readable summary.
func (rc *recovery) data() phase.Data {
	type master struct {
		Name     string `json:"name"`
		Seen     string `json:"seen"`
		Revision int64  `json:"revision,omitempty"`
	}
	var masters []master
	for _, m := range rc.facts.masters {
		masters = append(masters, master{m.name, m.String(), m.revision})
	}
	return phase.Data{"recover": map[string]any{"way": cmp.Or(rc.way, "none"), "why": rc.why, "masters": masters, "backup": rc.facts.backup, "away": namesOf(rc.away())}}
}

// left reports whether a host takes part in the rebuild. A master does if it is reachable
// and intact or, when resuming, if the interrupted recovery included it.
func (rc *recovery) left(ih inventory.Host) bool {
	m := rc.seen[ih.Name]
	switch {
	case ih.Role != inventory.RoleControlPlane:
		return true
	case rc.way == WayFinish:
		return rc.note.has(ih) && !slices.Contains(rc.facts.without, ih.Name)
	}
	return m.lacks == "" && m.marker.CASHA256 != ""
}

// goOn carries out the chosen way, until every reachable master votes.
func (rc *recovery) goOn(ctx context.Context, run *phase.Runner) error {
	if err := run.Run(ctx, []phase.Stage{phase.One(says("look", rc.outlook(), rc.data()))}); err != nil {
		return err
	}
	if err := rc.agreed(); err != nil {
		return err
	}
	wake := rc.wake()
	if rc.way == WaySurvivor && len(wake) > 0 {
		if err := run.Run(ctx, wake); err != nil {
			return err
		}
		if err := rc.lookAgain(ctx, run); err != nil {
			return err
		}
	}
	switch {
	case rc.way == WayBringBack:
		if err := run.Run(ctx, rc.bringBack()); err != nil {
			return err
		}
		if err := run.Run(ctx, rc.together()); err != nil {
			return fmt.Errorf("%w\nthe started members did not reach quorum; --way survivor rebuilds the cluster from the most advanced one", err)
		}
		rc.Way = WayNone
		if err := rc.lookAgain(ctx, run); err != nil {
			return err
		}
	case rc.way == WaySurvivor && len(rc.silent()) > 0:
		if err := run.Run(ctx, rc.readAll()); err != nil {
			return err
		}
		if err := rc.lookAgain(ctx, run); err != nil {
			return err
		}
	}
	switch rc.way {
	case WaySurvivor, WayBackup, WayFinish:
		if err := rc.anew(ctx, run); err != nil {
			return err
		}
	case WayClean:
		if err := run.Run(ctx, rc.clean()); err != nil {
			return err
		}
	}
	if given := rc.giveUp(); len(given) > 0 {
		if err := run.Run(ctx, given); err != nil {
			return err
		}
	}
	return rc.join(ctx, run)
}

// lookAgain chooses the way again after members were started: they may now report a
// revision or have quorum.
func (rc *recovery) lookAgain(ctx context.Context, run *phase.Runner) error {
	if err := rc.begin(ctx); err != nil {
		return err
	}
	if err := run.Run(ctx, []phase.Stage{phase.One(says("look-again", rc.outlook(), rc.data()))}); err != nil {
		return err
	}
	if rc.way.remakes() {
		return rc.agreed()
	}
	return nil
}

// anew rebuilds the cluster from one snapshot on the remaining masters.
func (rc *recovery) anew(ctx context.Context, run *phase.Runner) error {
	from := rc.facts.backup
	if rc.way == WaySurvivor {
		if err := run.Run(ctx, []phase.Stage{phase.One(rc.survive(&from))}); err != nil {
			return err
		}
	}
	if len(rc.read)+len(rc.unread) > 0 {
		if err := run.Run(ctx, rc.forget()); err != nil {
			return err
		}
	}
	r, err := rc.remake(ctx, from)
	if err != nil {
		return err
	}
	if err := r.begin(ctx); err != nil {
		return err
	}
	return run.Run(ctx, r.stages())
}

// remake returns a restore for the remaining masters.
func (rc *recovery) remake(ctx context.Context, from string) (*restore, error) {
	o := RestoreOptions{From: from, Expected: rc.Expected, Again: true, Backup: rc.Backup}
	if rc.way == WayFinish {
		return rc.remakeFrom(rc.note.source(), o), nil
	}
	source, err := sourceOf(ctx, o.From, o.Expected, rc.Cluster.Metadata.Name)
	if err != nil {
		return nil, err
	}
	return rc.remakeFrom(source, o), nil
}

// source returns the snapshot of an interrupted recovery.
func (n restoreNote) source() restoreSource {
	return restoreSource{dir: n.From, file: filepath.Join(n.From, backup.SnapshotFile), sum: n.SHA256, size: n.Bytes, m: n.Manifest}
}

// canFinish reports whether the interrupted recovery's snapshot still exists, locally or
// on a master. If not, nothing was stopped yet: masters stop only after they receive it.
func (rc *recovery) canFinish() bool {
	if info, err := os.Stat(rc.note.source().file); err == nil && info.Size() == rc.note.Bytes {
		return true
	}
	for _, m := range rc.seen {
		if m.pushed || m.token == rc.note.Token || m.unpacked == rc.note.Token {
			return true
		}
	}
	return false
}

func (rc *recovery) remakeFrom(source restoreSource, o RestoreOptions) *restore {
	here := rc.withOnly(rc.left)
	r := &restore{
		rebuild:        &rebuild{apply: &apply{Site: here}, source: source},
		RestoreOptions: o, verb: "recover", whole: rc.whole, saved: rc.way == WaySurvivor, lost: rc.Lost, before: rc.before,
	}
	if len(rc.facts.without) > 0 {
		r.goesOn, r.before = rc.note, rc.parted
		here.ExpectMembers(rc.whole)
	}
	for _, ih := range rc.whole.Spec.Hosts {
		if _, in := here.Cluster.HostByName(ih.Name); !in {
			r.away = append(r.away, ih.Name)
		}
	}
	return r
}
