package snapshot

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// CopyOptions say where copies of backups are kept.
type CopyOptions struct {
	To []inventory.BackupCopy
	// Here is the cluster host that runs this program, if any. masters:// skips it.
	Here string
	// Seal has the recipients of what goes to S3 or SFTP. See SealedFor.
	Seal backup.Seal
}

// OnMasters reports whether any location is masters://.
func (o CopyOptions) OnMasters() bool {
	for _, c := range o.To {
		if strings.HasPrefix(c.To, string(inventory.CopyMasters)+"://") {
			return true
		}
	}
	return false
}

// OnMastersOnly returns the options without the locations outside the cluster.
func (o CopyOptions) OnMastersOnly() CopyOptions {
	o.To = slices.DeleteFunc(slices.Clone(o.To), func(c inventory.BackupCopy) bool {
		return !strings.HasPrefix(c.To, string(inventory.CopyMasters)+"://")
	})
	return o
}

// Outside returns the options with only the locations outside the cluster.
func (o CopyOptions) Outside() CopyOptions {
	o.To = slices.DeleteFunc(slices.Clone(o.To), func(c inventory.BackupCopy) bool {
		return strings.HasPrefix(c.To, string(inventory.CopyMasters)+"://")
	})
	return o
}

// CopyResult is the result of copying a backup to one location.
type CopyResult struct {
	Place string `json:"place"`
	// There is true if the copy already existed and was only verified.
	There bool          `json:"alreadyThere"`
	Bytes int64         `json:"bytes"`
	Took  units.Seconds `json:"tookSeconds"`
	Err   string        `json:"error,omitempty"`

	err error
}

// String formats the result as one line.
func (c CopyResult) String() string {
	switch {
	case c.err != nil:
		return "copy      FAILED  " + c.err.Error()
	case c.There:
		return fmt.Sprintf("copy      %s: already exists, verified", c.Place)
	}
	return fmt.Sprintf("copy      %s: %s sent and read back in %s", c.Place, units.Bytes(c.Bytes), c.Took)
}

// CopiesError means that the backup succeeded but some copies failed.
type CopiesError struct {
	Path   string
	Failed []error // one per failed copy, naming its location
	Places int     // number of copies attempted
	Run    string  // the command to run next
}

func (e *CopiesError) Error() string {
	text := fmt.Sprintf("%d of %d copies of %s were not made; the backup itself is intact", len(e.Failed), e.Places, e.Path)
	for _, err := range e.Failed {
		text += "\n" + err.Error()
	}
	return text + "\nrun: " + e.Run
}

func (e *CopiesError) Unwrap() []error { return e.Failed }

// CopyLocation is a copy location that has not been opened yet.
type CopyLocation struct {
	Name string
	Open func(context.Context) (*copies.Place, error)
}

// copyLocations lists the copy locations in order, expanding masters:// to one per master.
func copyLocations(s *session.Session, o CopyOptions) []CopyLocation {
	var all []CopyLocation
	for _, c := range o.To {
		if at, err := c.Destination(); err != nil || at.Scheme != inventory.CopyMasters {
			all = append(all, CopyLocation{c.To, func(ctx context.Context) (*copies.Place, error) { return copies.Open(ctx, c, s.BaseDir) }})
			continue
		}
		for _, ih := range s.Cluster.ControlPlanes() {
			if ih.Name == o.Here {
				continue
			}
			all = append(all, CopyLocation{c.To + " on " + ih.Name, func(ctx context.Context) (*copies.Place, error) {
				h, err := s.Host(ih.Name)
				if err != nil {
					return nil, err
				}
				return copies.OnHost(ctx, c, h)
			}})
		}
	}
	return all
}

// Use opens the location, calls do, and closes it.
func (o CopyLocation) Use(ctx context.Context, do func(*copies.Place) error) error {
	p, err := o.Open(ctx)
	if err == nil {
		err = do(p)
		p.Close()
	}
	if err != nil && !strings.Contains(err.Error(), o.Name) {
		err = fmt.Errorf("%s: %w", o.Name, err)
	}
	return err
}

// TrialNotice says why CopyBackup leaves locations out.
const TrialNotice = "the backup is from a trial restore, so it is not sent to production's destinations"

// CopyBackup sends a complete backup to all locations in parallel and reads each copy
// back. It calls tell as each copy finishes, and returns a *CopiesError if any failed.
func CopyBackup(ctx context.Context, s *session.Session, dir string, o CopyOptions, tell func(CopyResult)) ([]CopyResult, error) {
	e := backup.Read(dir)
	if e.Err != nil {
		return nil, fmt.Errorf("%s: %w", dir, e.Err)
	}
	if own := o.OnMastersOnly(); e.Manifest.Snapshot.Trial && len(own.To) < len(o.To) {
		phase.Tell(ctx, TrialNotice)
		o = own
	}
	var places []CopyDestination
	for _, place := range copyLocations(s, o) {
		places = append(places, CopyDestination{place.Name, func(ctx context.Context, e backup.Entry) (there bool, err error) {
			err = place.Use(ctx, func(p *copies.Place) (err error) {
				there, err = p.Send(ctx, e, o.Seal)
				return err
			})
			return there, err
		}})
	}
	made, failed := SendTo(ctx, e, places, tell)
	if failed != nil {
		failed.Run = advice.New("ha-install backup copy INVENTORY %s", filepath.Base(dir)).String() + " (with the same --copy-to, if any) after fixing the cause"
		if errors.Is(failed, copies.ErrNameTaken) {
			failed.Run = "ha-install backup create INVENTORY (with the same --copy-to, if any): a backup is named after its second, so a new one gets another name"
		}
		return made, failed
	}
	return made, nil
}

// CopyDestination is a named destination for a backup.
type CopyDestination struct {
	Name string
	Send func(context.Context, backup.Entry) (there bool, err error)
}

// SendTo sends a backup to all destinations in parallel and calls tell as each finishes.
func SendTo(ctx context.Context, e backup.Entry, places []CopyDestination, tell func(CopyResult)) ([]CopyResult, *CopiesError) {
	made := make([]CopyResult, len(places))
	var mu sync.Mutex
	parallel.Range(places, func(i int, place CopyDestination) {
		c := &made[i]
		c.Place, c.Bytes = place.Name, e.Manifest.Bytes()
		began := time.Now()
		c.There, c.err = place.Send(ctx, e)
		c.Took = units.Seconds(time.Since(began).Round(time.Millisecond))
		if c.err != nil {
			c.Err = c.err.Error()
		}
		mu.Lock()
		defer mu.Unlock()
		tell(*c)
	})
	failed := &CopiesError{Path: e.Path, Places: len(places)}
	for _, c := range made {
		if c.err != nil {
			failed.Failed = append(failed.Failed, c.err)
		}
	}
	if len(failed.Failed) > 0 {
		return made, failed
	}
	return made, nil
}

// sendCopies copies a new backup. The backup is kept even if its copies fail.
func sendCopies(ctx context.Context, s *session.Session, path string, o CopyOptions) error {
	o, err := o.SealedFor(ctx, s, backup.Read(path).Manifest, phase.Teller(ctx))
	if err != nil {
		return err
	}
	_, err = CopyBackup(ctx, s, path, o, func(c CopyResult) {
		phase.TellData(ctx, c.String(), phase.Data{"copy": c})
	})
	return err
}

// CopyListing lists a cluster's backup copies at one location.
type CopyListing struct {
	Place  string
	Copies []copies.Copy // newest first; the location is already closed
	Err    error
}

// ListCopies lists all locations in parallel.
func ListCopies(ctx context.Context, s *session.Session, o CopyOptions) []CopyListing {
	return parallel.Map(copyLocations(s, o), func(place CopyLocation) (k CopyListing) {
		k.Place = place.Name
		k.Err = place.Use(ctx, func(p *copies.Place) (err error) {
			k.Copies, err = p.List(ctx, s.Cluster.Metadata.Name)
			return err
		})
		return k
	})
}

// FetchBackup downloads the named backup from the first location with an intact copy, into
// the cluster's subdirectory of directory.
func FetchBackup(ctx context.Context, s *session.Session, o CopyOptions, name, directory string, want backup.Expected) (backup.Report, error) {
	if r, err := fetchFromMasters(ctx, s, o, name, directory, want); r.Whole || ctx.Err() != nil || errors.As(err, new(*backup.LocalError)) {
		return r, err
	}
	var failed []error
	for _, place := range copyLocations(s, o) {
		var r backup.Report
		err := place.Use(ctx, func(p *copies.Place) (err error) {
			r, err = p.Fetch(ctx, path.Join(s.Cluster.Metadata.Name, name), directory, want)
			return err
		})
		if err == nil {
			return r, nil
		}
		if ctx.Err() != nil || errors.As(err, new(*backup.LocalError)) {
			return r, err
		}
		failed = append(failed, err)
	}
	if len(failed) == 0 {
		return backup.Report{}, errors.New("no copy location is configured; pass --copy-to, or list locations in spec.backup.copies")
	}
	return backup.Report{}, fmt.Errorf("no location returned an intact copy of %s:\n%w", name, phase.Join(failed...))
}

// fetchFromMasters fetches compressed, and continues an interrupted transfer. It returns no intact backup
// if the first location is elsewhere or lacks it; the locations then say why themselves.
func fetchFromMasters(ctx context.Context, s *session.Session, o CopyOptions, name, directory string, want backup.Expected) (backup.Report, error) {
	if len(o.To) == 0 {
		return backup.Report{}, nil
	}
	dir, onMasters := onmasters.DirOf(o.To[0].To)
	if !onMasters {
		return backup.Report{}, nil
	}
	masters, _ := onmasters.Survey(ctx, s, path.Join(dir, s.Cluster.Metadata.Name))
	return onmasters.Fetch(ctx, s, masters.Named(name), directory, want)
}
