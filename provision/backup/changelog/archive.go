package changelog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"filippo.io/age"
	"golang.org/x/sync/errgroup"
)

// Source is a location from which the log is read.
type Source struct {
	Name string
	Location
}

// Archive is the log of a cluster, as far as some sources have it. It downloads a file when that is first needed.
type Archive struct {
	cluster string
	cache   string // a private directory
	openers []age.Identity
	tell    func(string)

	mu    sync.Mutex
	files []*stored
	saved int // the number of files in cache
}

// stored is a file at one source.
type stored struct {
	File
	at     *Source
	cached string // its verified plain copy
	bad    bool   // it was reported, and is left out
	locked bool   // no identity opens it
}

// NewArchive downloads into the directory cache, and opens sealed files with openers. tell gets a warning for each file that is left out.
func NewArchive(cluster, cache string, openers []age.Identity, tell func(string)) *Archive {
	return &Archive{cluster: cluster, cache: cache, openers: openers, tell: tell}
}

// Add lists a source. It may be called concurrently.
func (a *Archive) Add(ctx context.Context, s Source) error { return a.list(ctx, &s) }

// list adds the files that are new at a source.
func (a *Archive) list(ctx context.Context, s *Source) error {
	files, err := List(ctx, s.Location, a.cluster)
	a.mu.Lock()
	defer a.mu.Unlock()
	known := map[string]bool{}
	for _, f := range a.files {
		known[f.Path] = known[f.Path] || f.at == s
	}
	for _, f := range files {
		if !known[f.Path] {
			a.files = append(a.files, &stored{File: f, at: s})
		}
	}
	slices.SortStableFunc(a.files, func(x, y *stored) int { return byRevision(x.File, y.File) })
	return err
}

// Files returns the files of all sources in the order of their revisions, without those that were left out.
func (a *Archive) Files() (all []File) {
	for _, f := range a.usable(func(File) bool { return true }) {
		all = append(all, f.File)
	}
	return all
}

// Histories returns the histories that a source has.
func (a *Archive) Histories(source string) (all []History) {
	for _, f := range a.files {
		if f.at.Name == source && !slices.Contains(all, f.History) {
			all = append(all, f.History)
		}
	}
	return all
}

func (a *Archive) usable(wanted func(File) bool) []*stored {
	return slices.DeleteFunc(slices.Clone(a.files), func(f *stored) bool { return f.bad || !wanted(f.File) })
}

func (a *Archive) reject(f *stored, why error) {
	f.bad = true
	a.tell(fmt.Sprintf("warning: left out %s at %s: %v", f.Path, f.at.Name, why))
}

// downloads is the number of files that travel at once.
const downloads = 8

// fetch downloads and verifies files. It reports whether all are intact. It returns an error only if this machine fails.
func (a *Archive) fetch(ctx context.Context, files []*stored) (intact bool, err error) {
	failed := make([]error, len(files))
	group, inner := errgroup.WithContext(ctx)
	group.SetLimit(downloads)
	var down sync.Map // by *Source, so that not every file waits for the same timeout
	for i, f := range files {
		if f.cached != "" || f.locked {
			continue
		}
		a.saved++
		into := filepath.Join(a.cache, strconv.Itoa(a.saved))
		group.Go(func() error {
			if _, is := down.Load(f.at); is {
				return nil
			}
			data, err := a.download(inner, f)
			if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errDamaged) && !errors.Is(err, errLocked) {
				down.Store(f.at, true)
			}
			if failed[i] = err; err != nil {
				return nil
			}
			f.cached = into
			return os.WriteFile(into, data, 0o600)
		})
	}
	if err := errors.Join(group.Wait(), ctx.Err()); err != nil {
		return false, err
	}
	a.handle(ctx, files, failed)
	return errors.Join(failed...) == nil, nil
}

// download returns the plain and verified contents of a file.
func (a *Archive) download(ctx context.Context, f *stored) ([]byte, error) {
	if f.Cut {
		return nil, f.cutError()
	}
	if f.Sealed() && len(a.openers) == 0 {
		return nil, errLocked
	}
	data, err := f.at.ReadFile(ctx, f.Path)
	if err != nil {
		return nil, err
	}
	if data, err = f.open(data, a.openers); err != nil {
		return nil, err
	}
	_, err = f.segments(data)
	return data, err
}

// handle leaves out the files that failed. A master joins its files, so one that is gone has a successor.
func (a *Archive) handle(ctx context.Context, files []*stored, failed []error) {
	listed := map[*Source]bool{}
	for i, f := range files {
		err := failed[i]
		if err == nil || f.bad {
			continue
		}
		if errors.Is(err, errLocked) {
			f.locked = true
			continue
		}
		if errors.Is(err, errDamaged) {
			a.reject(f, err)
			continue
		}
		if errors.Is(err, fs.ErrNotExist) {
			if f.bad, err = true, nil; !listed[f.at] {
				err = a.list(ctx, f.at)
			}
			listed[f.at] = true
		}
		if err != nil {
			a.tell(fmt.Sprintf("warning: left out the rest of the log at %s: %v", f.at.Name, err))
			for _, other := range a.files {
				other.bad = other.bad || other.at == f.at && other.cached == ""
			}
		}
	}
}

// visit reads a range of a file that was fetched.
func (f *stored) visit(from, to int64, visit func(header, Revision) error) error {
	data, err := os.ReadFile(f.cached)
	if err != nil {
		return err
	}
	segments, err := f.segments(data)
	if err != nil {
		return err
	}
	return visitSegments(segments, from, to, visit)
}
