package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// findSource verifies the backup where it lies: in a directory on this machine, or else on a master.
func findSource(ctx context.Context, s *session.Session, o Options) (etcddata.Source, error) {
	want := o.Expected
	want.Cluster = s.Cluster.Metadata.Name
	var failed []error
	for _, b := range copiesOnMasters(ctx, s, o.From) {
		v, err := onmasters.Verify(ctx, s, b, want)
		if err == nil {
			return etcddata.SourceOnMaster(v, v.URL()), nil
		}
		failed = append(failed, err)
	}
	onlyDamage := !slices.ContainsFunc(failed, func(err error) bool { return !errors.As(err, new(*backup.DamagedError)) })
	if ctx.Err() != nil || len(failed) > 0 && (onlyDamage || o.Fetch == nil) {
		return etcddata.Source{}, errors.Join(phase.Join(failed...), ctx.Err())
	}
	return localSource(ctx, s, o)
}

// copiesOnMasters returns the copies of the backup that from names, unless that is a directory on this machine.
func copiesOnMasters(ctx context.Context, s *session.Session, from string) []onmasters.Backup {
	stores, name := onmasters.Stores(s.Cluster), filepath.Base(from)
	if dir, isURL := onmasters.DirOf(from); isURL {
		stores = []string{path.Dir(dir)}
	} else if _, err := os.Stat(from); err == nil || !backup.IsName(name) {
		return nil
	}
	masters, _ := onmasters.Survey(ctx, s, stores...) // a restore reports a master that does not answer
	return masters.Named(name)
}

// localSource verifies the backup on this machine, and first fetches one that lies elsewhere.
func localSource(ctx context.Context, s *session.Session, o Options) (_ etcddata.Source, err error) {
	cluster, from := s.Cluster.Metadata.Name, o.From
	dir, isURL := onmasters.DirOf(from)
	e, there := backup.In(o.Backup.Directory, cluster).Named(path.Base(dir))
	if isURL && there && path.Dir(dir) == onmasters.KeptStore(s.Cluster) { // the end of a run has moved it here
		from = e.Path
	} else if o.Fetch != nil {
		if from, err = o.Fetch(); err != nil {
			return etcddata.Source{}, err
		}
	}
	return etcddata.VerifiedSource(ctx, from, o.Expected, cluster)
}

// isOnAMaster reports whether a master can give the others the snapshot.
func (r *InPlace) isOnAMaster(ctx context.Context) bool {
	for name, m := range r.Seen {
		if r.Source.LiesOn(name) || m.Pushed && m.Note.SHA256 == r.Source.Sum {
			return true
		}
	}
	masters, _ := onmasters.Survey(ctx, r.Session, onmasters.Stores(r.Cluster)...)
	return len(masters.WithSnapshot(r.Source.Manifest)) > 0
}

// onlyPushed reports whether the snapshot has outlived its backup, on a master to which an interrupted run had given it.
func (r *InPlace) onlyPushed() bool {
	if _, err := os.Stat(r.Source.File); err == nil || r.Source.File == "" {
		return false
	}
	for _, m := range r.Seen {
		if m.Pushed && m.Note.SHA256 == r.Source.Sum {
			return true
		}
	}
	return false
}

// transfers says how much crosses the operator's link.
func (r *InPlace) transfers(safetyBytes int64) string {
	text := "this machine sends up to " + units.Bytes(r.Source.Size) + " to one master, compressed, before the outage"
	if r.sourceOnMaster {
		text = "this machine sends no data, because a master has the snapshot"
	}
	if safetyBytes > 0 && !r.Backup.LeaveOnMasters {
		text += fmt.Sprintf("; afterwards it fetches up to %s of the current data", units.Bytes(safetyBytes))
	}
	return text
}
