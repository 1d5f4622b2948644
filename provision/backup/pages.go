package backup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
)

// view reads a snapshot's database, whose pages may be damaged.
func view(file string, read func(*bbolt.Tx) error) (err error) {
	// A damaged page can point outside the file and cause a memory fault, or make bbolt panic.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", errDatabaseDamaged, r)
		}
	}()
	db, err := bbolt.Open(file, 0o400, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return fmt.Errorf("%w: %w", errDatabaseDamaged, err)
	}
	defer db.Close()
	mapped, err := mapFile(file)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Munmap(mapped) }() // cannot fail for what was mapped
	return db.View(func(tx *bbolt.Tx) error {
		t := tree{mapped, uint64(db.Info().PageSize)}
		if err := t.check(uint64(tx.Cursor().Bucket().Root())); err != nil {
			return fmt.Errorf("%w: %w", errDatabaseDamaged, err)
		}
		return read(tx)
	})
}

// mapFile maps a file into memory, read-only.
func mapFile(file string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	data, err := syscall.Mmap(int(f.Fd()), 0, int(info.Size()), syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", file, err)
	}
	return data, nil
}

// bbolt's page layout, with sizes in bytes. Header: page ID (8), flags (2),
// element count (2), overflow pages (4). Branch element: offset (4), key size (4),
// child page (8). Leaf element: flags (4), offset (4), key size (4), value size
// (4). Offsets are relative to the element. Numbers are in native byte order.
const (
	headerLen  = 16
	elementLen = 16

	branchPage = 1
	leafPage   = 2

	bucketElement = 1 // leaf flag: the value is a bucket's root page ID and 8 more bytes
	bucketLen     = 16
)

var order = binary.NativeEndian

// tree is the B+tree of a database file.
type tree struct {
	file     []byte
	pageSize uint64
}

// pageRef is a reference from a parent to a page.
type pageRef struct {
	to    uint64
	names bool // the subtree holds buckets, not keys
	depth int
}

// maxDepth limits bbolt's recursion. Real trees are far shallower, because a
// branch has dozens of children.
const maxDepth = 64

// check verifies two things that bbolt assumes, starting at the root page.
//
// Each page has one parent. On a cycle, bbolt loops and allocates until the
// machine runs out of memory.
//
// Each element fits within its page. bbolt copies inline buckets to the heap,
// where an out-of-bounds pointer makes the Go runtime abort.
func (t tree) check(first uint64) error {
	met := map[uint64]bool{}
	for next := []pageRef{{to: first, names: true}}; len(next) > 0; {
		w := next[len(next)-1]
		next = next[:len(next)-1]
		if met[w.to] || w.depth > maxDepth {
			return fmt.Errorf("page %d is referenced twice or nested too deeply", w.to)
		}
		met[w.to] = true
		p, err := t.page(w.to)
		if err == nil {
			next, err = p.appendChildren(next, w)
		}
		if err != nil {
			return fmt.Errorf("page %d: %w", w.to, err)
		}
	}
	return nil
}

func (t tree) page(number uint64) (page, error) {
	all := uint64(len(t.file)) / t.pageSize
	if number >= all {
		return nil, errors.New("beyond the end of the file")
	}
	rest := t.file[number*t.pageSize:]
	length := (1 + uint64(order.Uint32(rest[12:]))) * t.pageSize
	if length > uint64(len(rest)) {
		return nil, errors.New("extends beyond the end of the file")
	}
	return readPage(rest[:length])
}

// page is a tree page or the embedded page of an inline bucket.
type page []byte

func (p page) kind() uint16 { return order.Uint16(p[8:]) }

func (p page) count() int { return int(order.Uint16(p[10:])) }

func (p page) element(i int) []byte { return p[headerLen+i*elementLen:] }

// number decodes a 4-byte integer.
func number(b []byte) int { return int(order.Uint32(b)) }

// readPage checks that all elements fit within the page.
func readPage(p page) (page, error) {
	if len(p) < headerLen || p.kind() != leafPage && (p.kind() != branchPage || p.count() == 0) { // bbolt follows the first element even of an empty branch
		return nil, errors.New("neither a leaf nor a non-empty branch")
	}
	room := len(p) - headerLen - p.count()*elementLen
	if room < 0 {
		return nil, errors.New("too small for its elements")
	}
	for i := range p.count() {
		e := p.element(i)
		place, length := number(e), number(e[4:])
		if p.kind() == leafPage {
			place, length = number(e[4:]), number(e[8:])+number(e[12:])
		}
		if place+length > len(e) {
			return nil, fmt.Errorf("element %d goes beyond its end", i)
		}
		if room -= length; room < 0 { // each would be copied
			return nil, errors.New("its elements overlap")
		}
	}
	return p, nil
}

// appendChildren appends the references to the page's children. here is the reference to the page.
func (p page) appendChildren(ways []pageRef, here pageRef) ([]pageRef, error) {
	if p.kind() == leafPage && !here.names {
		return ways, nil
	}
	for i := range p.count() {
		e := p.element(i)
		if p.kind() == branchPage {
			ways = append(ways, pageRef{order.Uint64(e[8:]), here.names, here.depth + 1})
			continue
		}
		if order.Uint32(e)&bucketElement == 0 {
			continue
		}
		bucket := e[number(e[4:])+number(e[8:]):][:number(e[12:])]
		if len(bucket) < bucketLen {
			return nil, fmt.Errorf("element %d is too short for a bucket", i)
		}
		if first := order.Uint64(bucket); first != 0 {
			ways = append(ways, pageRef{to: first})
			continue
		}
		if small, err := readPage(bucket[bucketLen:]); err != nil {
			return nil, fmt.Errorf("its inline bucket: %w", err)
		} else if small.kind() != leafPage {
			return nil, errors.New("its inline bucket is not a leaf")
		}
	}
	return ways, nil
}

// errDatabaseDamaged means that a snapshot arrived intact, but etcd could not start from it.
var errDatabaseDamaged = errors.New("its database is damaged")
