package snapshot

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

// Store holds full backups, and the log beside them.
type Store interface {
	changelog.Location
	Backups(ctx context.Context, cluster string) ([]backup.Entry, error)
	// Fetch verifies the backup with that listed path. It first downloads it into directory, unless it is on this machine.
	Fetch(ctx context.Context, path, directory string, want backup.Expected) (backup.Report, error)
	Close()
}

// Location is a store that has not been opened yet.
type Location struct {
	Name string
	Open func(context.Context) (Store, error)

	local, onMaster bool
}

// InDirectory returns the location of a directory on this machine, which has a subdirectory for each cluster.
func InDirectory(name, directory string) Location {
	open := func(context.Context) (Store, error) { return localStore{changelog.Directory(directory)}, nil }
	return Location{Name: name, Open: open, local: true}
}

type localStore struct{ changelog.Directory }

func (localStore) Close() {}

func (localStore) Fetch(ctx context.Context, path, _ string, want backup.Expected) (backup.Report, error) {
	r, err := backup.Verify(ctx, path, want)
	if err != nil {
		return r, err
	}
	return r, r.Err()
}

// Location returns it as a source of backups and of the log.
func (o CopyLocation) Location() Location {
	return Location{Name: o.Name, Open: func(ctx context.Context) (Store, error) {
		p, err := o.Open(ctx)
		if err != nil {
			return nil, err
		}
		return p, nil
	}}
}

func isOnMasters(to inventory.BackupCopy) bool {
	return CopyOptions{To: []inventory.BackupCopy{to}}.OnMasters()
}

// Destinations returns the locations of those copies that outlast the cluster.
func Destinations(s *session.Session, copies []inventory.BackupCopy) (all []Location) {
	for _, at := range copyLocations(s, CopyOptions{To: slices.DeleteFunc(slices.Clone(copies), isOnMasters)}) {
		all = append(all, at.Location())
	}
	return all
}

// MasterLocations returns each master's directory of scheduled backups, and its directories of those copies.
func MasterLocations(s *session.Session, copies []inventory.BackupCopy) (all []Location) {
	dirs := []inventory.BackupCopy{{To: string(inventory.CopyMasters) + "://" + templates.BackupDir}}
	for _, to := range copies {
		if isOnMasters(to) && to.To != dirs[0].To {
			dirs = append(dirs, to)
		}
	}
	for _, at := range copyLocations(s, CopyOptions{To: dirs}) {
		location := at.Location()
		location.onMaster = true
		all = append(all, location)
	}
	return all
}

// openStore is a location that has answered.
type openStore struct {
	Store
	at  Location
	end context.CancelCauseFunc // of the context in which its connection lives
}

func (s *openStore) close() {
	if s.Store != nil {
		s.Close()
	}
	s.end(nil)
}

// listingPatiences is how many times longer a whole listing may take than the first answer.
const listingPatiences = 12

// connect opens a location, and gives it to list. With a patience, the location must give its first answer in that time.
// A timeout would end the connection too, so the limits only cancel its context.
func (at Location) connect(ctx context.Context, cluster string, patience time.Duration, list func(context.Context, *openStore) error) (*openStore, error) {
	s := &openStore{at: at}
	ctx, s.end = context.WithCancelCause(ctx)
	within := func(limit time.Duration, what string, do func() error) error {
		if limit > 0 && !at.local {
			limit = timing.Allow(ctx, limit, timing.SurveyTrips)
			timer := time.AfterFunc(limit, func() { s.end(fmt.Errorf("it has not %s in %s", what, limit)) })
			defer timer.Stop()
		}
		err := do()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return err
	}
	err := within(patience, "answered", func() (err error) {
		if s.Store, err = at.Open(ctx); err == nil && patience > 0 {
			_, err = s.ListSizes(ctx, cluster)
		}
		return err
	})
	if err == nil {
		err = within(listingPatiences*patience, "listed its files", func() error { return list(ctx, s) })
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}
