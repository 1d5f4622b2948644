package boot

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
)

// programBytes is the space for the three programs, and for the image that one is taken from.
const programBytes = 300 << 20

// place is a directory that could hold the scratch directory.
type place struct {
	dir              string
	free             int64 // in bytes
	inMemory, noExec bool
}

// TempDir creates a directory for a backup of that many bytes, which is only needed for a boot. If this
// process is killed, the next boot removes it.
func TempDir(bytes int64) (path string, remove func() error, _ error) {
	s, err := scratchFor("", diskspace.ForCopy(bytes))
	if err != nil {
		return "", nil, err
	}
	return s.path, s.remove, nil
}

// scratchFor creates a scratch directory with that many free bytes, in parent if that is not "".
func scratchFor(parent string, needed int64) (*scratch, error) {
	dirs := []string{parent}
	if parent == "" {
		dirs = []string{os.TempDir(), "/var/tmp"}
		if cache, err := os.UserCacheDir(); err == nil {
			dirs = append(dirs, cache)
		}
	}
	var places []place
	for _, dir := range slices.Compact(dirs) {
		left, _ := filepath.Glob(filepath.Join(dir, scratchPrefix+"*")) // newScratch reports a bad name
		for _, abandoned := range left {
			removeAbandoned(abandoned) // first, because it may be what fills the disk
		}
		if p, err := examine(dir); err == nil {
			places = append(places, p)
		}
	}
	if len(places) == 0 {
		return newScratch(dirs[0]) // which says why not
	}
	dir, err := choose(places, needed)
	if err != nil {
		return nil, err
	}
	return newScratch(dir)
}

// databaseBytes estimates what etcd will hold. Values are written twice, to its log and to half-filled pages.
func (d *drill) databaseBytes() (n int64) {
	if d.Values == nil {
		return d.Backup.Manifest.Snapshot.Bytes
	}
	for key, value := range d.Values {
		n += 3 * int64(len(key)+len(value))
	}
	return n
}

// choose returns the first disk with enough free space. Memory is the last resort: the temporary directory
// of Debian 13 is memory, which the booted API server needs for itself.
func choose(places []place, needed int64) (string, error) {
	for _, inMemory := range []bool{false, true} {
		for _, p := range places {
			if p.inMemory == inMemory && !p.noExec && p.free >= needed {
				return p.dir, nil
			}
		}
	}
	var reasons []string
	for _, p := range places {
		switch {
		case p.noExec:
			reasons = append(reasons, p.dir+" is mounted with noexec")
		case p.inMemory:
			reasons = append(reasons, fmt.Sprintf("%s is memory, and can spare %s", p.dir, units.Bytes(p.free)))
		default:
			reasons = append(reasons, fmt.Sprintf("%s has %s free", p.dir, units.Bytes(p.free)))
		}
	}
	return "", fmt.Errorf("no directory can hold the booted backup, which needs %s\nwhy: %s\nrun: the same command with TMPDIR set to a directory on a larger disk",
		units.Bytes(needed), strings.Join(reasons, "; "))
}
