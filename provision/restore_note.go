package provision

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
)

// restoreFile holds the restore note on every master being restored.
const restoreFile = stateDir + "/restore.json"

// restoreNote records on a master that etcd is being rebuilt from a snapshot. It is
// written before anything stops. Until Done is set it blocks other operations, because
// some members may still belong to the old cluster.
type restoreNote struct {
	// Token is the unique initial cluster token of the new members. It keeps old members
	// from joining them.
	Token string `json:"token"`
	// Former is the token of an earlier attempt, abandoned because one of its members lost
	// its data; "" for none.
	Former string `json:"former,omitempty"`
	Verb   string `json:"verb"` // "restore" or "recover"
	From   string `json:"from"` // backup path on the machine that started the restore
	By     string `json:"by"`   // the operator who started it
	// SHA256 and Bytes describe the snapshot file.
	SHA256 string `json:"sha256"`
	Bytes  int64  `json:"bytes"`
	// Manifest is the backup's manifest, so that any machine can finish a recovery.
	Manifest backup.Manifest `json:"manifest"`
	// Lost lists the hosts that the operator declared permanently lost.
	Lost []string `json:"lost,omitempty"`
	// Bump is what is added to the snapshot's revision.
	Bump int64 `json:"bump"`
	// Cluster is the new members' --initial-cluster.
	Cluster string `json:"initialCluster"`
	// Before is the ID of the old cluster; 0 if unknown.
	Before etcd.MemberID `json:"before"`
	// Revision is that of the first write after the restore. It exceeds every earlier one.
	Revision int64     `json:"revision"`
	Loss     Loss      `json:"loss"`
	Began    time.Time `json:"began"`
	Done     bool      `json:"done"`
	// GivenUp means that nothing was or will be restored under this token, on any master.
	GivenUp bool `json:"givenUp,omitempty"`
	// Onto marks a restore to bare hosts. The next field is set on the first member's host
	// once kubeadm init has finished there.
	Onto bool `json:"onto,omitempty"`
	Made bool `json:"made,omitempty"`
	// After is the ID of the new cluster; 0 before it is Done.
	After etcd.MemberID `json:"after"`
}

func readRestoreNote(ctx context.Context, h host.Reader) (*restoreNote, error) {
	data, err := h.ReadFile(ctx, restoreFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var n restoreNote
	if err := json.Unmarshal(data, &n); err != nil {
		return nil, fmt.Errorf("%s: %w", restoreFile, err)
	}
	return &n, nil
}

func writeRestoreNote(ctx context.Context, h host.Host, n restoreNote) error {
	content, err := json.Marshal(n)
	if err != nil {
		return err
	}
	_, err = h.Upload(ctx, host.File{Path: restoreFile, Mode: 0o600, Content: content})
	return err
}

// restoreNotes reads only the notes and ownership markers of the connected masters.
func (s *Site) restoreNotes(ctx context.Context) (map[string]masterSeen, error) {
	var mu sync.Mutex
	seen := map[string]masterSeen{}
	err := s.onAll(ctx, s.connected(s.Cluster.ControlPlanes()), func(ctx context.Context, ih inventory.Host, h host.Host) (err error) {
		var m masterSeen
		if m.note, err = readRestoreNote(ctx, h); err != nil {
			return err
		}
		if m.marker, err = readMarker(ctx, h); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		seen[ih.Name] = m
		return nil
	})
	heed(seen)
	return seen, err
}

// heed drops the notes of abandoned restores, and of interrupted ones that a later
// restore superseded. A master that was down still has such a note, and resuming it
// would undo the current cluster.
func heed(seen map[string]masterSeen) {
	var all []restoreNote
	for name, m := range seen {
		if m.note != nil {
			all = append(all, *m.note)
			m.noted = m.note.Began
			seen[name] = m
		}
	}
	for name, m := range seen {
		n := m.note
		if n == nil || n.Onto {
			continue
		}
		given := slices.ContainsFunc(all, func(o restoreNote) bool { return o.Token == n.Token && o.GivenUp })
		remade := slices.ContainsFunc(all, func(o restoreNote) bool {
			return o.Token != n.Token && o.Done && !n.Done && o.Manifest.Cluster == n.Manifest.Cluster && o.Began.After(n.Began)
		})
		if given && !remade {
			m.left = n
		}
		if given || remade {
			m.note = nil
			seen[name] = m
		}
	}
}

// beganNow returns the start time for a new note. It is later than all existing notes,
// whatever the local clock says, because the newest note decides what is resumed.
func beganNow(seen map[string]masterSeen) time.Time {
	at := time.Now().UTC().Truncate(time.Second)
	for _, m := range seen {
		if !at.After(m.noted) {
			at = m.noted.Add(time.Second)
		}
	}
	return at
}

// notHalfRestored fails while a restore is unfinished.
func (s *Site) notHalfRestored(ctx context.Context) error {
	seen, err := s.restoreNotes(ctx)
	if err != nil {
		return err
	}
	if err := givenUp(s.Cluster, seen); err != nil {
		return err
	}
	n, on := begunOn(seen)
	if n == nil {
		return nil
	}
	return halfDone(*n, strings.Join(on, ", "))
}

// begunOn returns the newest unfinished note, or nil, and the masters that have one.
func begunOn(seen map[string]masterSeen) (newest *restoreNote, on []string) {
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		n := seen[name].note
		if n == nil || n.Done {
			continue
		}
		if on = append(on, name); newest == nil || n.Began.After(newest.Began) {
			newest = n
		}
	}
	return newest, on
}

func halfDone(n restoreNote, on string) error {
	why := "Members of two clusters may run until it is finished"
	if n.Onto {
		why = "Until it is finished the hosts hold at most part of the backup"
	}
	return &ConflictError{
		What: fmt.Sprintf("a %s of the cluster was interrupted", n.Verb),
		Why:  fmt.Sprintf("%s started it at %s, according to %s on %s. %s", n.By, n.Began.UTC().Format(time.DateTime+"Z"), restoreFile, on, why),
		Run:  n.goOn(),
	}
}

// goOn returns the command that finishes the note's restore.
func (n restoreNote) goOn() string {
	if n.Verb == "recover" {
		return "ha-install recover INVENTORY, which resumes it"
	}
	with := ""
	if n.Onto {
		with = ", with the same --identity or --passphrase-file"
	}
	text := "ha-install restore INVENTORY --from " + n.From + with + ", which resumes it"
	if !n.Onto {
		text += "; if a master was lost since: ha-install recover INVENTORY; to abandon the restore: ha-install recover --way bring-back INVENTORY"
	}
	return text
}

// noteBegun writes the note on a master, before anything stops.
func (r *rebuild) noteBegun(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "note", Host: ih.Name,
		Done: func(context.Context) (bool, error) {
			n := r.seen[ih.Name].note
			return n != nil && n.Token == r.note.Token, nil
		},
		Do: func(ctx context.Context) error {
			h, err := r.host(ih.Name)
			if err != nil {
				return err
			}
			return writeRestoreNote(ctx, h, r.note)
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeFile, Name: restoreFile, Mode: "0600", Text: "no other operation may run until the restore is done"}}, nil
		},
	}
}

// adopt returns the note of an interrupted run with the same snapshot and masters, or
// nil. The newest note wins, because it superseded the older ones.
func adopt(notes map[string]restoreNote, sum, cluster string) *restoreNote {
	var newest *restoreNote
	for _, name := range slices.Sorted(maps.Keys(notes)) {
		n := notes[name]
		if n.Done || n.SHA256 != sum || n.Cluster != cluster {
			continue
		}
		if newest == nil || n.Began.After(newest.Began) {
			newest = &n
		}
	}
	return newest
}

// completed returns the note of a restore of this snapshot that finished on every
// master, or nil.
func completed(notes map[string]restoreNote, masters int, sum string) *restoreNote {
	var first *restoreNote
	for _, name := range slices.Sorted(maps.Keys(notes)) {
		n := notes[name]
		if !n.Done || n.SHA256 != sum || first != nil && n.Token != first.Token {
			return nil
		}
		first = &n
	}
	if len(notes) < masters {
		return nil
	}
	return first
}
