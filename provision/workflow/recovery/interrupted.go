package recovery

import (
	"maps"
	"os"
	"slices"

	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/etcddata"
)

// lastNote returns the newest restore note. Unfinished notes take precedence.
func (rc *recovery) lastNote() *state.RestoreNote {
	var last *state.RestoreNote
	for _, name := range slices.Sorted(maps.Keys(rc.seen)) {
		n := rc.seen[name].Note
		if n == nil || n.Manifest.Cluster != rc.Cluster.Metadata.Name || last != nil && (!last.Done && n.Done || last.Done == n.Done && !n.Began.After(last.Began)) {
			continue
		}
		last = n
	}
	return last
}

// assessInterrupted decides whether an interrupted run can resume, without which masters,
// and whether it can be rolled back.
func (rc *recovery) assessInterrupted(f *recoverFacts) {
	f.snapshot, f.way = rc.note.From, Way(rc.note.Way)
	forgot, served := rc.note.LostNewData(rc.fullInventory, rc.seen)
	var gone, stuck, emptied []string
	serves, swapped := f.quorum || f.full, false
	for _, ih := range rc.fullInventory.ControlPlanes() {
		m, here := rc.seen[ih.Name]
		switch {
		case !rc.note.Includes(ih):
		case !here:
			stuck = append(stuck, ih.Name)
			gone = append(gone, ih.Name)
		case m.Bare() && !rc.note.NewHosts:
			emptied = append(emptied, ih.Name)
			gone = append(gone, ih.Name)
		case m.Bare(), served && slices.Contains(forgot, ih.Name), (f.quorum || f.full) && rc.sick[ih.Name] != nil && m.CheckRestored(rc.note.Token) == nil:
			gone = append(gone, ih.Name)
		default:
			serves = serves && m.CheckRestored(rc.note.Token) == nil
			swapped = swapped || rc.note.CreatedDataOn(m)
		}
	}
	if served && !serves && !f.quorum {
		for i, m := range f.masters { // data from before it would undo the run, if its revision is higher
			f.masters[i].returned = m.data && slices.Contains(forgot, m.name) && !rc.note.CreatedDataOn(rc.seen[m.name])
		}
		return // The new cluster served and then lost quorum, so it is the one to recover.
	}
	f.interrupted, f.stuck, f.emptied = true, stuck, emptied
	if serves {
		f.excluded = gone
	}
	f.canRollBack = !served && !rc.moved && !rc.newMemberStarted()
	f.preferRollBack = f.canRollBack && (!swapped || len(gone) > 0)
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
	return rc.backups.onAMaster(rc.note.Manifest)
}

// oldClusterHasQuorum reports whether the cluster from before the interrupted run has
// quorum, so its writes count. A participant that votes with its old data proves that no
// new member started: all participants swap their data before the first one starts. If only
// non-participants vote, no participant may have started.
func (rc *recovery) oldClusterHasQuorum() bool {
	others := false
	for _, m := range rc.verdict.Members {
		seen, here := rc.seen[m.Host]
		if !here || m.Inputs == nil || !m.Inputs.Linearizable.OK() || !seen.Data || seen.StaleEtcd || rc.note.CreatedDataOn(seen) {
			continue
		}
		ih, _ := rc.fullInventory.HostByName(m.Host)
		if rc.note.Includes(ih) {
			return true
		}
		others = true
	}
	return others && !rc.newMemberStarted()
}

// newMemberStarted reports whether a new member may have run.
func (rc *recovery) newMemberStarted() bool {
	for _, m := range rc.seen {
		if rc.note.CreatedDataOn(m) && m.Manifest["etcd"] {
			return true
		}
	}
	return false
}

// abandonedNote returns a master's note of an abandoned restore, or nil. With all, an
// interrupted restore counts as abandoned too.
func (rc *recovery) abandonedNote(name string, all bool) *state.RestoreNote {
	m := rc.seen[name]
	if m.Abandoned == nil && all && m.Note != nil && !m.Note.Done {
		return m.Note
	}
	return m.Abandoned
}
