package sim

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// Shop is the namespace of the client that Write stands for.
const Shop = "shop"

const orderPrefix = "order-"

// contents is what a member's database holds at one moment. It is never changed.
type contents struct {
	api           *kubeapi.Server
	encryptedWith map[string]string
	space         space
	revision      int64
	history       *history // of its cluster
}

func (w *World) contents() *contents {
	return &contents{w.API.Clone(), maps.Clone(w.etcd.encryptedWith), w.etcd.space.clone(), max(w.etcd.revision, 1), w.history()}
}

// takesWrites reports whether a client could store an object now.
func (w *World) takesWrites() bool {
	return len(w.etcd.space.full) == 0 && w.quorate() && len(w.up()) > 0
}

// Write has a client store a new ConfigMap in Shop. It returns the name, or "" if the write was not
// acknowledged. The members that do not vote miss it.
func (w *World) Write() (name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.quorate() {
		return ""
	}
	w.leader() // elections are lazy, and the kubelets report after them
	w.reconcile()
	w.followIPv6("a write") // a kubelet that has started since the last change needs no command to run its pods
	defer w.catchUp()
	if len(w.etcd.space.full) == 0 {
		for _, m := range w.overQuota() { // it has missed the defragmentation
			w.etcd.space.full = append(w.etcd.space.full, m.id)
		}
	}
	if !w.takesWrites() {
		return ""
	}
	w.written++
	name = fmt.Sprint(orderPrefix, w.written)
	before := w.contents()
	for _, h := range w.hosts {
		if len(h.missed) == 0 {
			h.stopped = before
		}
		h.Lags++
		h.missed = append(h.missed, name)
	}
	w.etcd.revision++
	w.API.Set("configmaps", Shop, name, kubeapi.Object{"data": kubeapi.Object{"order": name}})
	w.record(before)
	return name
}

// CatchUp gives the members that vote the writes that they have missed.
func (w *World) CatchUp() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.catchUp()
}

func (w *World) catchUp() {
	voting, _ := w.connectedVoters()
	for _, h := range w.hosts {
		if slices.Contains(voting, h.listed()) && w.quorate() {
			h.Lags, h.missed, h.stopped = 0, nil, nil
		}
	}
}

// Missed returns the acknowledged writes that a host's data lacks.
func (w *World) Missed(name string) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.hosts[name].missed)
}

// KeepSnapshots makes each snapshot from now on stand for the objects that its member had. A cluster
// that is made from it has exactly those.
func (w *World) KeepSnapshots() { w.snapshots = map[string]*contents{} }

var snapshotLabel = regexp.MustCompile(`simulated snapshot \d+\.`)

// labelMark is the file in a member's data that names the snapshot from which it was unpacked.
const labelMark = "/snapshot"

// labelSnapshot keeps what the host's member holds, and returns the text by which Unpack finds it again, and its revision.
func (h *Host) labelSnapshot() (label string, revision int64) {
	w := h.w
	if w.snapshots == nil {
		return "", max(w.etcd.revision, 1) // an empty database is not a valid snapshot
	}
	label = fmt.Sprintf("simulated snapshot %d.", len(w.snapshots))
	w.snapshots[label] = h.stopped
	if voting, _ := w.connectedVoters(); h.stopped == nil || slices.Contains(voting, h.listed()) && w.quorate() {
		w.snapshots[label] = w.contents()
	}
	return label, w.snapshots[label].revision
}

// load gives a restored cluster the contents of its snapshot.
func (w *World) load(label string) {
	w.etcd.snapshot = label
	if kept := w.snapshots[label]; kept != nil {
		w.API, w.etcd.encryptedWith, w.etcd.space = kept.api.Clone(), maps.Clone(kept.encryptedWith), kept.space.restored(w.etcd.members)
		control(w.API)
	}
}

// Fill has a client write until the members that vote reach their quota, and raise NOSPACE. A compaction
// would free nearly all of it. It reports false if the cluster takes no writes.
func (w *World) Fill() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.takesWrites() {
		return false
	}
	const quota = 32 << 20 // a backup needs as much room on the operator's disk
	s := &w.etcd.space
	s.quota = quota
	voting, _ := w.connectedVoters()
	for _, m := range w.etcd.members { // the others get the same writes when they return
		s.set(m.id, database{quota, quota})
	}
	for _, m := range voting {
		s.full = append(s.full, m.id)
	}
	w.etcd.revision++
	return true
}
