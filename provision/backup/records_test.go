package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/helper/snapdb"
)

func TestRecordsAreTheNewestOfTheirKeys(t *testing.T) {
	t.Parallel()
	object := func(key, value string) snapdb.Object { return snapdb.Object{Key: []byte(key), Value: []byte(value)} }
	file := filepath.Join(t.TempDir(), SnapshotFile)
	data := snapdb.Sent(snapdb.DatabaseWith(t, 5, []snapdb.Object{object("/registry/minions/a", "old"), object("/registry/minions/b", "b"), object("/registry/minions/a", "new")}, nil, 0xa1))
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := Records(file, func(key string) bool { return strings.HasPrefix(key, "/registry/minions/") })
	if err != nil || len(got) != 2 || string(got["/registry/minions/a"]) != "new" || string(got["/registry/minions/b"]) != "b" {
		t.Errorf("%q, %v", got, err)
	}
	if err := os.WriteFile(file, data[:len(data)/3], 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := Records(file, func(string) bool { return true }); err == nil {
		t.Errorf("of a damaged one: %q", got)
	}
}

// One flipped bit turns a record into a bucket, whose value would be skipped.
func TestABucketAmongRecordsIsDamage(t *testing.T) {
	t.Parallel()
	data := database(t, 5)
	page := data[bytes.Index(data, recordName(3))/pageSize*pageSize:]
	order.PutUint32(page[headerLen+2*elementLen:], bucketElement)
	file := writeDatabase(t, data)
	if _, _, err := Inspect(bg, file, nil); !errors.Is(err, errDatabaseDamaged) || !strings.Contains(err.Error(), "revision 3: it has no value") {
		t.Error(err)
	}
	if _, err := Records(file, func(string) bool { return true }); !errors.Is(err, errDatabaseDamaged) {
		t.Error(err)
	}
}

func recordName(revision int64) []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(revision)), '_')
}
