package sim

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/ha-install/ha-install/test/helper/snapdb"
)

// history is what one cluster has held at each revision that its masters have recorded.
type history struct {
	last int64
	at   map[int64]*contents
}

// KeepLog makes the masters that vote record the revisions of Write, and send them to a directory of backups. That
// stands for a destination, because simulated hosts have no SFTP. Call KeepSnapshots first.
func (w *World) KeepLog(directory string) { w.logTo = directory }

// Revision returns etcd's newest revision.
func (w *World) Revision() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.etcd.revision
}

// history returns that of the running cluster, or nil without KeepLog.
func (w *World) history() *history {
	if w.etcd.history == nil && w.logTo != "" {
		w.etcd.history = &history{last: w.etcd.revision, at: map[int64]*contents{}}
	}
	return w.etcd.history
}

// record logs a write, and the revisions before it, in which no object of the tenant has changed.
func (w *World) record(before *contents) {
	past := before.history
	if past == nil {
		return
	}
	first, last := past.last+1, w.etcd.revision
	for revision := first; revision < last; revision++ {
		past.at[revision] = before
	}
	past.at[last], past.last = w.contents(), last
	voting, _ := w.connectedVoters()
	for _, m := range voting {
		var marker struct{ Cluster, CASHA256 string }
		if json.Unmarshal(w.at(m).Files["/var/lib/ha-install/cluster.json"].Content, &marker) != nil || marker.CASHA256 == "" {
			continue
		}
		name := fmt.Sprintf("%x-%.12s", w.etcd.cluster(), marker.CASHA256)
		if err := WriteSegment(filepath.Join(w.logTo, marker.Cluster), name, first, last, time.Now()); err != nil {
			w.t.Errorf("sim: %v", err)
		}
	}
}

// WriteSegment writes revisions of snapdb as a file of the log of changes, beside a cluster's backups. It shares no code
// with the product, so the product must go on reading this format.
func WriteSegment(backups, history string, first, last int64, seen time.Time) error {
	var body []byte
	for revision := first; revision <= last; revision++ {
		record := snapdb.Record(revision)
		body = binary.AppendUvarint(body, uint64(seen.UnixMilli()))
		body = append(body, 0, 1, 0) // not late, one record, no deletion
		body = append(binary.AppendUvarint(body, uint64(len(record))), record...)
	}
	header := fmt.Sprintf(`{"history":%q,"first":%d,"last":%d}`, history, first, last)
	body = storedAsZstd(body)
	data := binary.BigEndian.AppendUint32([]byte("HAILOG\x00\x01"), uint32(len(header)))
	data = binary.BigEndian.AppendUint32(data, uint32(len(body)))
	data = append(append(data, header...), body...)
	sum := sha256.Sum256(data)
	group := filepath.Join(backups, "log", history, "000000000000")
	if err := os.MkdirAll(group, 0o700); err != nil {
		return err
	}
	name := fmt.Sprintf("%012d-%012d-%s.log", first, last, seen.UTC().Format("20060102T150405.000Z"))
	return os.WriteFile(filepath.Join(group, name), append(data, sum[:]...), 0o600)
}

// storedAsZstd puts up to 128 KiB into a frame with one raw block.
func storedAsZstd(data []byte) []byte {
	frame := binary.LittleEndian.AppendUint32([]byte{0x28, 0xb5, 0x2f, 0xfd, 0xa0}, uint32(len(data)))
	block := binary.LittleEndian.AppendUint32(nil, uint32(len(data))<<3|1)
	return append(append(frame, block[:3]...), data...)
}

var recordKey = regexp.MustCompile(`/registry/(\d+)`)

// labelOf returns the label of a snapshot's contents, or "". One that the product has computed from the log has
// the label of its base, so its own newest record says which moment it holds.
func (w *World) labelOf(snapshot []byte) string {
	label := string(snapshotLabel.Find(snapshot))
	base := w.snapshots[label]
	if base == nil || base.history == nil {
		return label
	}
	var newest int64
	for _, key := range recordKey.FindAllSubmatch(snapshot, -1) {
		revision, _ := strconv.ParseInt(string(key[1]), 10, 64) // digits
		newest = max(newest, revision)
	}
	if newest == base.revision {
		return label
	}
	label = fmt.Sprint(label, " at ", newest)
	if w.snapshots[label] = base.history.at[newest]; w.snapshots[label] == nil {
		w.accuse("a snapshot has revision %d, which no master of its cluster has recorded", newest)
	}
	return label
}
