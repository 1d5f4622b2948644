package changelog

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// History names one line of revisions. A restore or recovery begins another, with a new cluster ID. The CA
// set tells apart installs on the same addresses, whose IDs are equal.
type History string

// NewHistory takes etcd's cluster ID and the fingerprint of the CA set.
func NewHistory(cluster quorum.MemberID, caSHA256 string) History {
	return History(fmt.Sprintf("%s-%.12s", cluster, caSHA256))
}

// HistoryOf returns the history of a backup.
func HistoryOf(m backup.Manifest) History { return NewHistory(m.ClusterID, m.CASHA256) }

// ClusterID returns etcd's cluster ID, which a rotation of the CAs keeps.
func (h History) ClusterID() string {
	id, _, _ := strings.Cut(string(h), "-")
	return id
}

// Lister lists files. Names have slashes, and begin with the cluster's name.
type Lister interface {
	// ListSizes returns the names in dir with their sizes, or none if dir is missing. A directory's size means nothing.
	ListSizes(ctx context.Context, dir string) (map[string]int64, error)
}

// Location stores files.
type Location interface {
	Lister
	ReadFile(ctx context.Context, name string) ([]byte, error)
	// WriteFile creates a file atomically, which only its owner can read.
	WriteFile(ctx context.Context, name string, data []byte) error
	RemoveFile(ctx context.Context, name string) error
}

// File is one or more consecutive segments, which never change. Its path is
// CLUSTER/log/HISTORY/GROUP/FIRST-LAST-TIME-BYTES.log, or ends in BYTES-SUM.log.age if it is sealed.
// Earlier releases wrote FIRST-LAST-TIME.log.
type File struct {
	Path        string
	History     History
	First, Last int64
	Time        time.Time // when Last was seen
	Size        int64     // in bytes, as it was listed
	Cut         bool      // its size shows that it is not whole
}

const (
	logDir     = "log"
	timeLayout = "20060102T150405.000Z"
	// groupSize is the number of revisions in a directory. A master lists the newest files every minute, and
	// must not get the names of a month.
	groupSize = 100_000
)

var fileName = regexp.MustCompile(`^(\d{12,18})-(\d{12,18})-(\d{8}T\d{6}\.\d{3}Z)(?:\.log|-(\d{1,18})(?:\.log|-[0-9a-f]{16}\.log\.age))$`)

func historyDir(cluster string, h History) string { return path.Join(cluster, logDir, string(h)) }

func groupOf(revision int64) string { return fmt.Sprintf("%012d", revision/groupSize*groupSize) }

func plainEnding(size int64) string { return fmt.Sprintf("-%d.log", size) }

// newFile names a plain file of size bytes.
func newFile(cluster string, h History, first, last int64, at time.Time, size int64) File {
	name := fmt.Sprintf("%012d-%012d-%s", first, last, at.UTC().Format(timeLayout)) + plainEnding(size)
	return File{Path: path.Join(historyDir(cluster, h), groupOf(last), name), History: h, First: first, Last: last, Time: at, Size: size}
}

// parseFile takes a file's path and size from a listing.
func parseFile(h History, file string, size int64) (File, bool) {
	parts := fileName.FindStringSubmatch(path.Base(file))
	if parts == nil {
		return File{}, false
	}
	first, _ := strconv.ParseInt(parts[1], 10, 64) // 18 digits fit
	last, _ := strconv.ParseInt(parts[2], 10, 64)
	at, err := time.Parse(timeLayout, parts[3])
	cut := size == 0 || parts[4] != "" && parts[4] != strconv.FormatInt(size, 10)
	return File{Path: file, History: h, First: first, Last: last, Time: at, Size: size, Cut: cut}, err == nil && first <= last
}

// List returns the files of all histories of a cluster.
func List(ctx context.Context, at Lister, cluster string) ([]File, error) {
	return listHistories(ctx, at, cluster, func(History) bool { return true })
}

func listHistories(ctx context.Context, at Lister, cluster string, wanted func(History) bool) ([]File, error) {
	dirs, err := at.ListSizes(ctx, path.Join(cluster, logDir))
	if err != nil {
		return nil, err
	}
	var all []File
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		name, _, _ := strings.Cut(dir, ".") // a log that was moved aside has a suffix
		if !strings.Contains(name, "-") || !wanted(History(name)) {
			continue
		}
		files, err := listDir(ctx, at, path.Join(cluster, logDir, dir), History(name), 0)
		if err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	return all, nil
}

// ListAfter returns the files that may continue a backup. It lists far fewer than List.
func ListAfter(ctx context.Context, at Lister, base backup.Manifest) ([]File, error) {
	return listAfter(ctx, at, base.Cluster, HistoryOf(base), base.Snapshot.Revision)
}

// listAfter returns the files of a history that end after a revision.
func listAfter(ctx context.Context, at Lister, cluster string, h History, after int64) ([]File, error) {
	return listDir(ctx, at, historyDir(cluster, h), h, after)
}

// listDir sorts by the first revision, and then the longest first.
func listDir(ctx context.Context, at Lister, dir string, h History, after int64) ([]File, error) {
	groups, err := at.ListSizes(ctx, dir)
	if err != nil {
		return nil, err
	}
	wanted := slices.DeleteFunc(slices.Sorted(maps.Keys(groups)), func(group string) bool {
		start, err := strconv.ParseInt(group, 10, 64)
		return err != nil || start+groupSize <= after
	})
	all, err := listGroups(ctx, at, dir, wanted, h, after)
	slices.SortFunc(all, byRevision)
	return all, err
}

// bulkLister is a Lister at which a request costs time or money. A busy cluster fills a hundred groups a day.
type bulkLister interface {
	// ListBelow returns the sizes of the files in some subdirectories of dir, by SUBDIRECTORY/FILE.
	ListBelow(ctx context.Context, dir string, subdirectories []string) (map[string]int64, error)
}

// listGroups returns the files in no order.
func listGroups(ctx context.Context, at Lister, dir string, groups []string, h History, after int64) (all []File, _ error) {
	if bulk, is := at.(bulkLister); is && len(groups) > 1 {
		sizes, err := bulk.ListBelow(ctx, dir, groups)
		return filesOf(dir, sizes, h, after), err
	}
	for _, group := range groups {
		files, err := listGroup(ctx, at, path.Join(dir, group), h, after)
		if err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	return all, nil
}

func listGroup(ctx context.Context, at Lister, dir string, h History, after int64) ([]File, error) {
	sizes, err := at.ListSizes(ctx, dir)
	if err != nil {
		return nil, err
	}
	return filesOf(dir, sizes, h, after), nil
}

func filesOf(dir string, sizes map[string]int64, h History, after int64) (all []File) {
	for name, size := range sizes {
		if f, ok := parseFile(h, path.Join(dir, name), size); ok && f.Last > after {
			all = append(all, f)
		}
	}
	return all
}

func isCut(f File) bool { return f.Cut }

func sizeOf(files []File) (total int64) {
	for _, f := range files {
		total += f.Size
	}
	return total
}

func byRevision(a, b File) int {
	return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(b.Last, a.Last), cmp.Compare(a.Path, b.Path))
}

func (f File) cutError() error {
	return fmt.Errorf("%w: it has %d bytes, which is not the size that it was written with", errDamaged, f.Size)
}

// segments checks a file's contents against their checksums and its name. The name reveals a file that was cut
// between two segments.
func (f File) segments(data []byte) ([]segment, error) {
	var all []segment
	last := f.First - 1
	for len(data) > 0 {
		s, rest, err := cutSegment(data)
		switch {
		case err != nil:
			return nil, err
		case s.History != f.History:
			return nil, fmt.Errorf("%w: it belongs to another history, %s", errDamaged, s.History)
		case s.First != last+1 || s.Last < s.First:
			return nil, fmt.Errorf("%w: it has revisions %d to %d where %d is due", errDamaged, s.First, s.Last, last+1)
		}
		all, data, last = append(all, s), rest, s.Last
	}
	if last != f.Last {
		return nil, fmt.Errorf("%w: it ends at revision %d, not %d", errDamaged, last, f.Last)
	}
	return all, nil
}

// visitSegments visits the revisions in a range, and unpacks only the segments that have some.
func visitSegments(segments []segment, from, to int64, visit func(header, Revision) error) error {
	for _, s := range segments {
		if s.Last < from || s.First > to {
			continue
		}
		revisions, err := s.revisions()
		if err != nil {
			return err
		}
		for _, r := range revisions[max(from-s.First, 0) : min(to, s.Last)-s.First+1] {
			if err := visit(s.header, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// clockSlack is how far the clock that timed a backup may be from the masters' clocks.
const clockSlack = 15 * time.Minute

// Follows reports whether the file has changes that came after a backup. Revisions alone do not prove that: they
// repeat if a cluster is installed again with its addresses and CAs. A member without quorum may lag by any time.
func (f File) Follows(base backup.Manifest) bool {
	inTime := !base.Quorum || f.Time.After(base.Time.Add(-clockSlack))
	return f.History == HistoryOf(base) && f.Last > base.Snapshot.Revision && inTime
}

// obsolete reports whether a file's base has been pruned from the backups of its location. The file stays if its
// base may still be on the way.
func (f File) obsolete(bases []backup.Manifest) bool {
	if len(bases) == 0 || slices.ContainsFunc(bases, f.Follows) {
		return false
	}
	own := slices.DeleteFunc(slices.Clone(bases), func(m backup.Manifest) bool { return HistoryOf(m) != f.History })
	if len(own) > 0 {
		return slices.ContainsFunc(own, func(m backup.Manifest) bool { return m.Time.After(f.Time) })
	}
	scheduled := slices.ContainsFunc(bases, func(m backup.Manifest) bool { return m.Scheduled })
	return !slices.ContainsFunc(bases, func(m backup.Manifest) bool { return m.Time.Before(f.Time) && (m.Scheduled || !scheduled) })
}

// Prune removes those of the files that follow none of the backups at their location.
func Prune(ctx context.Context, at Location, files []File, backups []backup.Entry) error {
	bases, err := basesOf(backups)
	if err != nil {
		return err
	}
	for _, f := range files {
		if !f.obsolete(bases) {
			continue
		}
		if err := at.RemoveFile(ctx, f.Path); err != nil {
			return err
		}
	}
	return nil
}

// basesOf returns the backups for which the log is kept. Where a history has a complete scheduled backup, its other
// backups do not count, because they may stay for ever. It fails for an unreadable manifest, whose backup may need any file.
func basesOf(backups []backup.Entry) ([]backup.Manifest, error) {
	var bases []backup.Manifest
	scheduled := map[History]bool{}
	for _, e := range backups {
		if e.Err != nil {
			return nil, fmt.Errorf("the log is kept whole until %s is repaired or removed: %w", e.Path, e.Err)
		}
		if m := e.Manifest; isBase(e) {
			bases = append(bases, m)
			scheduled[HistoryOf(m)] = scheduled[HistoryOf(m)] || m.Scheduled
		}
	}
	return slices.DeleteFunc(bases, func(m backup.Manifest) bool { return !m.Scheduled && scheduled[HistoryOf(m)] }), nil
}

func isBase(e backup.Entry) bool {
	return e.Err == nil && e.Incomplete == nil && e.Manifest.Derived == nil
}
