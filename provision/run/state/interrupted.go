package state

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
)

// DropSuperseded drops the notes of abandoned restores, and of interrupted ones that a later
// restore superseded. A master that was down still has such a note, and resuming it
// would undo the current cluster.
func DropSuperseded(seen map[string]Master) {
	var all []RestoreNote
	for name, m := range seen {
		if m.Note != nil {
			all = append(all, *m.Note)
			m.noteBegan = m.Note.Began
			seen[name] = m
		}
	}
	for name, m := range seen {
		n := m.Note
		if n == nil || n.NewHosts {
			continue
		}
		abandoned := slices.ContainsFunc(all, func(o RestoreNote) bool { return o.Token == n.Token && o.Abandoned })
		superseded := slices.ContainsFunc(all, func(o RestoreNote) bool {
			return o.Token != n.Token && o.Done && !n.Done && o.Manifest.Cluster == n.Manifest.Cluster && o.Began.After(n.Began)
		})
		if abandoned && !superseded {
			m.Abandoned = n
		}
		if abandoned || superseded {
			m.Note = nil
			seen[name] = m
		}
	}
}

// NextNoteTime returns the start time for a new note. It is later than all existing notes,
// whatever the local clock says, because the newest note decides what is resumed.
func NextNoteTime(seen map[string]Master) time.Time {
	at := time.Now().UTC().Truncate(time.Second)
	for _, m := range seen {
		if !at.After(m.noteBegan) {
			at = m.noteBegan.Add(time.Second)
		}
	}
	return at
}

// UnfinishedRestore returns the newest unfinished note, or nil, and the masters that have one.
func UnfinishedRestore(seen map[string]Master) (newest *RestoreNote, on []string) {
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		n := seen[name].Note
		if n == nil || n.Done {
			continue
		}
		newest, on = RestoreRecord.Later(newest, n), append(on, name)
	}
	return newest, on
}

// InNewHostsRestore reports whether a master has an unfinished restore to new hosts.
func (m Master) InNewHostsRestore() bool { return m.Note != nil && m.Note.NewHosts && !m.Note.Done }

// supersedes reports whether m shows that the restore on other was abandoned: m belongs to a
// cluster created separately, or has the note of a later attempt.
func (m Master) supersedes(other Master) bool {
	switch {
	case m.Note != nil && m.Note.Token == other.Note.Token:
		return false
	case m.InNewHostsRestore():
		return m.Note.Began.After(other.Note.Began)
	}
	return m.Marker.Established || m.Note != nil && m.Note.Done
}

// RejectAbandonedRestore refuses an inventory that mixes masters of an abandoned restore to
// new hosts with masters of the cluster that superseded it. Resuming would overwrite the
// notes of a cluster that may be in use. It reads only the markers and notes in seen.
func RejectAbandonedRestore(c *inventory.Cluster, seen map[string]Master) error {
	var left, by []string
	var first *RestoreNote
	for _, ih := range c.ControlPlanes() {
		for _, other := range c.ControlPlanes() {
			if seen[ih.Name].InNewHostsRestore() && seen[other.Name].supersedes(seen[ih.Name]) {
				left, by = append(left, ih.Name), append(by, other.Name)
				first = cmp.Or(first, seen[ih.Name].Note)
			}
		}
	}
	if len(left) == 0 {
		return nil
	}
	left, by = slices.Compact(left), slices.Compact(slices.Sorted(slices.Values(by)))
	on := strings.Join(left, ", ")
	return &failure.ConflictError{
		What: "a restore was started on " + on + " and abandoned: its data does not belong to the cluster of " + strings.Join(by, ", "),
		Why:  fmt.Sprintf("%s started it at %s from %s, according to %s there. Resuming it would undo that cluster", first.By, first.Began.UTC().Format(time.DateTime+"Z"), first.From, RestoreRecord.Path),
		Run: "remove " + on + " from the inventory, then the same command again. To use it as a master later: reinstall it, or run ha-install reset OTHER_INVENTORY with a file that lists " + on +
			" alone and sets loadBalancer.mode to masters (reset moves data and keys aside); then add it back and run ha-install apply INVENTORY",
	}
}

// HasOldData reports whether a master still has its data from before this restore, in place or
// moved aside.
func (n RestoreNote) HasOldData(m Master) bool {
	return m.Data && !n.CreatedDataOn(m) || n.OldDataToken(m) != ""
}

// OldDataToken returns the token on the data that this restore moved aside on a master, or "".
func (n RestoreNote) OldDataToken(m Master) string {
	for _, token := range strings.Fields(m.Kept) {
		if token == n.Token || token == n.Former {
			return token
		}
	}
	return ""
}

// NewClusterToken returns a unique initial cluster token.
func NewClusterToken(cluster string) string {
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	return cluster + "-" + hex.EncodeToString(random[:])
}

// LostNewData returns the masters whose new member has run and then lost its data. Restored
// from the snapshot, such a member would rejoin under its old ID without its votes and
// acknowledged entries. A majority that includes it could drop committed writes. served
// reports that clients may have written to the new cluster.
//
// All masters stop before the first gets new data, and all have it before the first etcd
// starts. So if any master has new data, every static pod belongs to the new cluster.
func (n RestoreNote) LostNewData(c *inventory.Cluster, seen map[string]Master) (names []string, served bool) {
	var exchanged, started bool
	for _, ih := range c.ControlPlanes() {
		m, here := seen[ih.Name]
		if !here || !n.Includes(ih) || m.Bare() {
			continue
		}
		exchanged = exchanged || m.Token == n.Token
		started = started || m.Manifest["etcd"]
		served = served || m.Manifest["kube-apiserver"]
		if m.Token != n.Token {
			names = append(names, ih.Name)
		}
	}
	if !exchanged || !started {
		return nil, false
	}
	return names, served && len(names) > 0
}

// Resume returns the note with which to resume the interrupted run. If a new member lost
// its data, all members are recreated under a new token. That is refused once clients
// may have written to the new cluster.
func (n RestoreNote) Resume(c *inventory.Cluster, seen map[string]Master) (RestoreNote, error) {
	names, served := n.LostNewData(c, seen)
	if len(names) == 0 {
		return n, nil
	}
	lost := strings.Join(names, ", ")
	if served {
		return n, &failure.ConflictError{
			What: lost + " has lost its new data while the " + n.Verb + " was unfinished",
			Why:  "the new cluster is already serving: a member restored from the backup would forget its votes, and later writes could be lost",
			Run:  "ha-install recover INVENTORY, which finishes with the data of the other masters and says what happens to " + lost,
		}
	}
	n.Former, n.Token, n.Began = n.Token, NewClusterToken(c.Metadata.Name), NextNoteTime(seen)
	return n, nil
}

// CreatedDataOn reports whether a master's data comes from this note's restore.
func (n RestoreNote) CreatedDataOn(m Master) bool {
	return m.Token != "" && (m.Token == n.Token || m.Token == n.Former)
}
