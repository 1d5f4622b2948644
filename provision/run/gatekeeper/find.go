package gatekeeper

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/state"
)

// Reading is what the cluster has answered.
type Reading struct {
	Hosts map[string]Host // by name; one that does not answer has no entry
	API   *API            // nil if no API server answers
	// Unlisted are those of Suspects on which an etcd of the cluster runs.
	Unlisted  []string
	LockedOut bool // see the function
	// Releases are the Versions of masters that Hosts lacks. Only a master's watcher knows of such.
	Releases []string
}

// Found is what a Reading means for an inventory.
type Found struct {
	Findings []Finding // in the order of their states
	// Note is that of an unfinished restore, and Rotation the record of a rotation of the CAs. Either may be nil.
	Note     *state.RestoreNote
	Rotation *pki.Rotation
	// Records are the files of unfinished work that every master must have, by path.
	Records map[string][]byte
	// Applied is the most recent record of the inventory, or nil.
	Applied     *applied.Record
	HaveApplied []string // the masters that have it
	Superseded  *applied.Superseded
	// Unapplied names the inventory's version or settings that the cluster lacks, and the command that brings them.
	Unapplied string
	// Maintenance is the most recent record, and Absences are those of its entries that hold for this inventory.
	Maintenance state.Maintenance
	Absences    []state.Absence
	// LastShutdown is the most recent one, whether it was started or not.
	LastShutdown state.Shutdown
	// StrayHolds are the hosts whose daemons are held although no record says so.
	StrayHolds []string
	// StrayMaintenance are the masters that are stopped for a maintenance which the record lacks, as after a return to an older disk.
	StrayMaintenance []string
	// MissedRotation are the masters that have CAs which the others have replaced, as after a return to an older disk.
	MissedRotation []string
	// MissedVIP are the balancers whose keepalived lacks the VIP that the others have, likewise.
	MissedVIP []string
	// Moved are the masters whose files have another address than the inventory.
	Moved []string
	// Bare are the masters that answer, and are not part of the cluster.
	Bare []string
	// Answering are the hosts that were read.
	Answering []string
}

// Has reports whether the cluster is in a state.
func (f Found) Has(s State) bool {
	return slices.ContainsFunc(f.Findings, func(own Finding) bool { return own.State == s })
}

// master is a host that has been part of the cluster as a master.
type master struct {
	inventory.Host
	is Host
}

type finder struct {
	Reading
	Found
	c       *inventory.Cluster
	masters []master
}

func newFinder(c *inventory.Cluster, r Reading) *finder {
	f := &finder{Reading: r, c: c, Found: Found{Records: map[string][]byte{}, Answering: slices.Sorted(maps.Keys(r.Hosts))}}
	for _, ih := range c.ControlPlanes() {
		if h, answers := r.Hosts[ih.Name]; h.Marker.Established && h.Marker.Cluster == c.Metadata.Name {
			f.masters, f.Applied = append(f.masters, master{ih, h}), state.AppliedRecord.Later(f.Applied, h.applied)
		} else if answers {
			f.Bare = append(f.Bare, ih.Name)
		}
	}
	return f
}

// Find judges a reading. without are the hosts of the user's file that c lacks.
func Find(c *inventory.Cluster, r Reading, without ...inventory.Host) Found {
	f := newFinder(c, r)
	given := applied.DocumentOf(c, without...)
	f.Superseded = f.Applied.Superseded(given)
	f.HaveApplied = f.where(func(h Host) bool { return h.applied != nil && h.applied.Serial == f.Applied.Serial })
	f.restore()
	f.upgrade()
	if len(f.masters) > 0 {
		f.release()
		f.reset()
		f.rotation()
		f.missedRotation()
		f.missedVIP()
		f.endpointChange()
		f.network()
		f.reboot()
		f.keys()
		f.maintenance()
		f.shutdown()
		f.addresses()
		f.strayHolds()
		f.compare()
		f.overtakenByReset()
		f.unapplied(given)
	} else if f.Note == nil {
		f.missedByReset()
	}
	slices.SortStableFunc(f.Findings, func(a, b Finding) int { return cmp.Compare(a.State, b.State) })
	return f.Found
}

// add notes a state. The refusal's last part begins with the command.
func (f *finder) add(s State, command advice.Command, refusal failure.ConflictError) *Finding {
	f.Findings = append(f.Findings, Finding{State: s, What: refusal.What, Text: refusal.What + "; run " + refusal.Run, Command: command, Refusal: &refusal})
	return &f.Findings[len(f.Findings)-1]
}

// where returns the names of the masters for which is holds.
func (f *finder) where(is func(Host) bool) (names []string) {
	for _, m := range f.masters {
		if is(m.is) {
			names = append(names, m.Name)
		}
	}
	return names
}

// values returns what the masters say, without "" and without repetition, sorted.
func (f *finder) values(of func(Host) string) (all []string) {
	for _, m := range f.masters {
		if v := of(m.is); v != "" {
			all = append(all, v)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// latest returns the one of the masters' copies of a record that counts, and its bytes. Both are nil without one.
func latest[T any](f *finder, record state.Record[T]) (value *T, content []byte) {
	for _, m := range f.masters {
		stored := m.is.files[record.Path]
		own, _ := record.Decode(stored) // the verb that needs the record reports its damage
		if record.Later(value, own) != value {
			value, content = own, stored
		}
	}
	return value, content
}

func (f *finder) release() {
	if r := f.Applied; r != nil && r.Needs > applied.Level {
		f.add(NewerRelease, advice.New("ha-install version"), failure.ConflictError{
			What: "this ha-install is too old for the cluster",
			Why:  fmt.Sprintf("release %s has stored things on the hosts that this one would damage, according to %s", r.Release, applied.File),
			Run:  "the same command with ha-install " + r.Release + " or later",
		})
	}
}

func (f *finder) restore() {
	seen := map[string]state.Master{}
	for _, ih := range f.c.ControlPlanes() {
		h, answered := f.Hosts[ih.Name]
		if h.damaged != nil {
			err := failure.OnHost(ih.Name, h.damaged)
			what := "cannot tell whether a restore is unfinished: " + err.Error()
			f.Findings = append(f.Findings, Finding{State: Restore, What: what, Text: what, Refusal: err})
			return
		}
		if answered {
			seen[ih.Name] = state.Master{Marker: h.Marker, Note: h.Note}
		}
	}
	state.DropSuperseded(seen)
	n, on := state.UnfinishedRestore(seen)
	if f.Note = n; n == nil {
		return
	}
	what := fmt.Sprintf("a %s is unfinished, started by %s at %s (%s): it blocks all other changes to the cluster",
		n.Verb, n.By, n.Began.UTC().Format("2006-01-02 15:04:05Z"), strings.Join(on, ", "))
	f.Findings = append(f.Findings, Finding{
		State: Restore, What: what, Text: what + "; run " + n.ResumeCommand(), Command: advice.Resume(n.Verb, n.From),
		Refusal: cmp.Or(state.RejectAbandonedRestore(f.c, seen), state.UnfinishedRestoreError(*n, strings.Join(on, ", "))),
	})
}

// currentRotation ignores a record whose CAs have been replaced since, because resuming it would bring them back.
// A master that has missed the second run still trusts the old CAs, so that run counts as interrupted.
func (f *finder) currentRotation() (current *pki.Rotation, record []byte) {
	var missed *master
	for _, m := range f.masters {
		r := m.is.rotation
		if r == nil || state.RotationRecord.Later(current, r) != r {
			continue
		}
		next := r.Next.Fingerprint()
		replaced := f.where(func(h Host) bool { return slices.Contains(strings.Fields(h.Marker.FormerCAs), next) })
		finished := f.where(func(h Host) bool { return !r.Finishing && h.Marker.CASHA256 == next })
		if len(replaced)+len(finished) == 0 {
			current, record = r, m.is.files[state.RotationRecord.Path]
		} else if len(replaced) == 0 {
			missed = &m
		}
	}
	if current != nil || missed == nil {
		return current, record
	}
	finishing := *missed.is.rotation
	finishing.Finishing = true
	return &finishing, missed.is.files[state.RotationRecord.Path]
}

func (f *finder) rotation() {
	if r, record := f.currentRotation(); r != nil {
		f.Rotation, f.Records[state.RotationRecord.Path] = r, record
	}
	const begin, finish = "ha-install certs rotate-ca INVENTORY", "ha-install certs rotate-ca --finish INVENTORY"
	refusal := failure.ConflictError{
		What: "the CAs are being replaced", Why: "the API servers' certificates can get other names only from a single CA",
		Run: finish + " first, with the inventory of that rotation",
	}
	switch {
	case f.Rotation == nil:
		if len(f.where(func(h Host) bool { return h.rotation == nil && h.files[state.RotationRecord.Path] != nil })) > 0 {
			f.add(CARotation, advice.New(finish), refusal) // which says that the record is damaged
		}
	case f.Rotation.Finishing:
		f.add(CAFinish, advice.New(finish), failure.ConflictError{
			What: "the CAs are being replaced, and the run with --finish was interrupted",
			Why:  "running members of etcd may trust only the old CAs, and would reject a master with renewed certificates",
			Run:  finish,
		})
	default:
		old := f.where(func(h Host) bool { _, certificate := h.admin(); return f.Rotation.OfOldCA(certificate) })
		found := f.add(CARotation, advice.New(finish), refusal)
		found.Text = "the CAs are being replaced; when all clients are ready, run " + finish
		if len(old) > 0 {
			found.Command = advice.New(begin)
			found.Text = fmt.Sprintf("the CAs are being replaced, and certificates of the old ones are in use on %s; run %s, and when all clients are ready, %s", strings.Join(old, ", "), begin, finish)
		}
	}
}

// missedRotation finds none while a record says that a rotation is finishing, because that changes the markers one by one.
func (f *finder) missedRotation() {
	if f.Has(CAFinish) && len(f.where(func(h Host) bool { return h.rotation != nil && h.rotation.Finishing })) > 0 {
		return
	}
	f.MissedRotation = f.where(func(h Host) bool {
		return slices.ContainsFunc(f.masters, func(other master) bool {
			return other.is.Marker.CASHA256 != h.Marker.CASHA256 && slices.Contains(strings.Fields(other.is.Marker.FormerCAs), h.Marker.CASHA256)
		})
	})
}
