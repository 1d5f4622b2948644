package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

const pageSize = 4096

// inspect reads a database. It aborts the tests at a gigabyte of memory, which indicates an
// endless loop.
func inspect(t *testing.T, file string) error {
	done := make(chan error, 1)
	go func() {
		_, _, err := Inspect(bg, file, nil)
		done <- err
	}()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(time.Second):
			var m runtime.MemStats
			if runtime.ReadMemStats(&m); m.HeapAlloc > 1<<30 {
				panic(t.Name() + ": reading a damaged database goes on for ever")
			}
		}
	}
}

// writeDatabase writes a database to a file and returns its path.
func writeDatabase(t *testing.T, database []byte) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "db")
	if err := os.WriteFile(file, database, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// branch returns the bytes from the start of a branch page.
func branch(t *testing.T, database []byte) []byte {
	t.Helper()
	for at := 2 * pageSize; at < len(database); at += pageSize {
		if page := database[at:]; binary.NativeEndian.Uint16(page[8:]) == branchPage {
			return page
		}
	}
	t.Fatal("the database has no branch")
	return nil
}

func TestInvalidPageReferences(t *testing.T) {
	t.Parallel()
	good := database(t, 60)
	if err := inspect(t, writeDatabase(t, good)); err != nil {
		t.Fatal(err)
	}
	below := func(page []byte, i int) []byte { return page[headerLen+i*elementLen+8:][:8] }
	for name, damage := range map[string]func(page []byte){
		"to itself":             func(page []byte) { copy(below(page, 0), page[:8]) },
		"to itself, at its end": func(page []byte) { copy(below(page, 1), page[:8]) },
		"to one page twice":     func(page []byte) { copy(below(page, 1), below(page, 0)) },
		"to a page that is not": func(page []byte) { below(page, 1)[6] = 1 },
		"to none":               func(page []byte) { copy(page[10:], []byte{0, 0}) },
		"by keys that overlap": func(page []byte) {
			order.PutUint32(page[headerLen+4:], uint32(pageSize/2))
			order.PutUint32(page[headerLen+elementLen+4:], uint32(pageSize/2))
		},
	} {
		bad := bytes.Clone(good)
		damage(branch(t, bad))
		if err := inspect(t, writeDatabase(t, bad)); !errors.Is(err, errDatabaseDamaged) {
			t.Errorf("a page that leads %s: %v", name, err)
		}
	}
}

// The pages form a very long chain without a cycle.
func TestOverlongPageChain(t *testing.T) {
	t.Parallel()
	const size = 64
	chain := func(branches int) tree {
		var file []byte
		for i := range branches {
			page := make([]byte, size)
			order.PutUint16(page[8:], branchPage)
			order.PutUint16(page[10:], 1)
			order.PutUint64(page[headerLen+8:], uint64(i+1))
			file = append(file, page...)
		}
		leaf := make([]byte, size)
		order.PutUint16(leaf[8:], leafPage)
		return tree{append(file, leaf...), size}
	}
	if err := chain(maxDepth).check(0); err != nil {
		t.Error(err)
	}
	if err := chain(maxDepth + 1).check(0); err == nil {
		t.Error("an overlong page chain was followed")
	}
}

// This damages each byte at the start of the pages, including inline buckets.
func TestDamagedPageHeaders(t *testing.T) {
	t.Parallel()
	good := database(t, 60)
	f, err := os.OpenFile(writeDatabase(t, good), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	found := 0
	for at, b := range good {
		if at < 2*pageSize || at%pageSize >= 512 {
			continue
		}
		if _, err := f.WriteAt([]byte{^b}, int64(at)); err != nil {
			t.Fatal(err)
		}
		if err := inspect(t, f.Name()); err != nil {
			found++
		}
		if _, err := f.WriteAt([]byte{b}, int64(at)); err != nil {
			t.Fatal(err)
		}
	}
	if err := inspect(t, f.Name()); err != nil || found == 0 {
		t.Errorf("%d damaged ones were refused; the good one: %v", found, err)
	}
}
