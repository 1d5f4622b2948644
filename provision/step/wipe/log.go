package wipe

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/templates"
)

func logDir(c *inventory.Cluster) string {
	return path.Join(templates.BackupDir, c.Metadata.Name, "log")
}

// rescueLog fetches the files of the log with a revision that neither another master nor this machine has. A
// master that joined later lacks the older ones.
func (l Leaver) rescueLog(ctx context.Context) error {
	here := changelog.Directory(l.Directory)
	safe, err := changelog.List(ctx, here, l.Session.Cluster.Metadata.Name)
	if err != nil {
		return err
	}
	for _, ih := range l.Session.Connected(l.Staying) {
		theirs, err := l.listLog(ctx, ih)
		if err != nil {
			return err
		}
		safe = append(safe, theirs...)
	}
	own, err := l.listLog(ctx, l.Host)
	if err != nil {
		return err
	}
	sole := uncovered(own, safe)
	for _, f := range sole {
		content, err := l.Session.On(l.Host.Name).ReadFile(ctx, path.Join(templates.BackupDir, f.Path))
		if err != nil {
			return err
		}
		if err := here.WriteFile(ctx, f.Path, content); err != nil {
			return err
		}
	}
	if len(sole) > 0 {
		phase.Tell(ctx, fmt.Sprintf("moved %d files of the log of changes from %s to %s", len(sole), l.Host.Name, l.Directory))
	}
	return nil
}

// uncovered returns the files with a revision that the others lack. It compares by directory, because a log that was
// moved aside has other changes under the same revisions.
func uncovered(files, others []changelog.File) []changelog.File {
	type span struct{ first, last int64 }
	timeline := func(f changelog.File) string { return path.Dir(path.Dir(f.Path)) }
	spans := map[string][]span{}
	for _, f := range slices.SortedFunc(slices.Values(others), func(a, b changelog.File) int { return cmp.Compare(a.First, b.First) }) {
		known := spans[timeline(f)]
		switch end := len(known) - 1; {
		case f.Cut:
		case end >= 0 && f.First <= known[end].last+1:
			known[end].last = max(known[end].last, f.Last)
		default:
			spans[timeline(f)] = append(known, span{f.First, f.Last})
		}
	}
	return slices.DeleteFunc(slices.Clone(files), func(f changelog.File) bool {
		return slices.ContainsFunc(spans[timeline(f)], func(s span) bool { return s.first <= f.First && f.Last <= s.last })
	})
}

// listLog takes one command, where SFTP would take a round trip for each directory.
func (l Leaver) listLog(ctx context.Context, ih inventory.Host) ([]changelog.File, error) {
	c := l.Session.Cluster
	out, err := l.Session.On(ih.Name).Query(ctx, "sh", "-c", sizesScript, "wipe-sizes", logDir(c))
	if err != nil {
		return nil, err
	}
	all := listing{}
	for line := range strings.Lines(string(out)) {
		digits, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		size, err := strconv.ParseInt(digits, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%s: listing %s: %w", ih.Name, logDir(c), err)
		}
		all.add(path.Join(c.Metadata.Name, "log", name), size)
	}
	return changelog.List(ctx, all, c.Metadata.Name)
}

// listing has the sizes of each directory's entries.
type listing map[string]map[string]int64

func (l listing) add(file string, size int64) {
	for ; file != "."; file = path.Dir(file) {
		if l[path.Dir(file)] == nil {
			l[path.Dir(file)] = map[string]int64{}
		}
		l[path.Dir(file)][path.Base(file)] = size
	}
}

// ListSizes implements changelog.Lister.
func (l listing) ListSizes(_ context.Context, dir string) (map[string]int64, error) {
	return l[dir], nil
}
