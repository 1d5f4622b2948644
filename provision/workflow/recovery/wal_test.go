package recovery

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// writeWAL writes a log with etcd's own code. The commit index lags one entry behind and
// never exceeds marked.
func writeWAL(t *testing.T, entries, marked uint64) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "wal")
	w, err := wal.Create(zap.NewNop(), dir, []byte("metadata"))
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	for i := uint64(1); i <= entries; i++ {
		e := &raftpb.Entry{Term: proto.Uint64(7), Index: proto.Uint64(i), Data: bytes.Repeat([]byte{byte(i)}, int(i)*13)} // covers every padding
		if err := w.Save(hardState(min(i-1, marked)), []*raftpb.Entry{e}); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func hardState(commit uint64) *raftpb.HardState {
	return &raftpb.HardState{Term: proto.Uint64(7), Vote: proto.Uint64(1<<63 + 5), Commit: &commit}
}

func commitWAL(t *testing.T, dir string) (string, error) {
	t.Helper()
	out, err := exec.Command("perl", "-e", commitWALScript, dir).CombinedOutput()
	return string(out), err
}

// TestCommitWALCommitsAllEntries checks the result with etcd's own reader.
func TestCommitWALCommitsAllEntries(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		entries, marked uint64
		said            string
	}{
		{1, 0, "entry 1, 0 is the last"}, {2, 9, "entry 2, 1 is the last"}, {30, 3, "entry 30, 3 is the last"}, {300, 300, "entry 300, 299 is the last"},
	} {
		dir := writeWAL(t, test.entries, test.marked)
		if out, err := commitWAL(t, dir); err != nil || !strings.Contains(out, test.said) {
			t.Errorf("%d entries, %d marked: %q, %v", test.entries, test.marked, out, err)
		}
		if out, err := commitWAL(t, dir); err != nil || out != "all of its log is marked as committed\n" {
			t.Errorf("the second time: %q, %v", out, err)
		}
		w, err := wal.Open(zap.NewNop(), dir, &walpb.Snapshot{})
		if err != nil {
			t.Fatal(err)
		}
		_, state, read, err := w.ReadAll()
		w.Close()
		if want := hardState(test.entries); err != nil || !proto.Equal(state, want) || uint64(len(read)) != test.entries {
			t.Errorf("%d entries: etcd reads %d, state %+v, %v, want %+v", test.entries, len(read), state, err, want)
		}
	}
}

// Repairing a torn log is etcd's job.
func TestCommitWALLeavesATornLogAlone(t *testing.T) {
	t.Parallel()
	for says, tear := range map[string]func([]byte, int) []byte{
		"the last entry is zeroed":        func(all []byte, end int) []byte { clear(all[end-600 : end]); return all },
		"its last record has other bytes": func(all []byte, end int) []byte { all[end-1] ^= 1; return all },
		"it ends within an entry":         func(all []byte, end int) []byte { return all[:end-100] },
		"it is empty":                     func([]byte, int) []byte { return nil },
	} {
		dir := writeWAL(t, 50, 40)
		files, err := filepath.Glob(filepath.Join(dir, "*.wal"))
		if err != nil || len(files) != 1 {
			t.Fatal(files, err)
		}
		all, err := os.ReadFile(files[0])
		if err != nil {
			t.Fatal(err)
		}
		// The last record is a short HardState, preceded by an entry.
		torn := tear(all, len(bytes.TrimRight(all, "\x00")))
		if err := os.WriteFile(files[0], torn, 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := commitWAL(t, dir)
		after, read := os.ReadFile(files[0])
		if err == nil || read != nil || !bytes.Equal(after, torn) {
			t.Errorf("%s: %q, %v; changed: %t", says, out, err, !bytes.Equal(after, torn))
		}
	}
}

func TestLastTermIsThatOfTheLastEntry(t *testing.T) {
	t.Parallel()
	entry := func(term, index uint64) *raftpb.Entry {
		return &raftpb.Entry{Term: &term, Index: &index, Data: bytes.Repeat([]byte{1}, int(index)*13)}
	}
	candidate := &raftpb.HardState{Term: proto.Uint64(900), Vote: proto.Uint64(5), Commit: proto.Uint64(1)}
	for _, test := range []struct {
		says     string
		entries  []*raftpb.Entry
		snapshot uint64 // the index of one in term 400
		want     string
	}{
		{"elections without a leader do not count", []*raftpb.Entry{entry(7, 1), entry(7, 2)}, 0, "7\n"},
		{"a new leader has replaced a tail", []*raftpb.Entry{entry(7, 1), entry(7, 2), entry(7, 3), entry(300, 2)}, 0, "300\n"},
		{"a follower got a snapshot", []*raftpb.Entry{entry(7, 1)}, 50, "400\n"},
		{"its own snapshot is behind its entries", []*raftpb.Entry{entry(400, 1), entry(401, 2)}, 1, "401\n"},
	} {
		dir := filepath.Join(t.TempDir(), "wal")
		w, err := wal.Create(zap.NewNop(), dir, []byte("metadata"))
		if err == nil {
			err = w.Save(candidate, test.entries)
		}
		if err == nil && test.snapshot > 0 {
			err = w.SaveSnapshot(&walpb.Snapshot{Index: &test.snapshot, Term: proto.Uint64(400), ConfState: &raftpb.ConfState{Voters: []uint64{5}}})
		}
		if err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("perl", "-e", lastTermScript, dir).CombinedOutput()
		if err = errors.Join(err, w.Close()); err != nil || string(out) != test.want {
			t.Errorf("%s: %q, %v; want %q", test.says, out, err, test.want)
		}
	}
}
