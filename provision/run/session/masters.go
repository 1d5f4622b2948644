package session

import (
	"context"
	"errors"
	"io/fs"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/state"
)

// ReadMasters inspects all masters in parallel.
func (s *Session) ReadMasters(ctx context.Context) (map[string]state.Master, error) {
	seen, err := Gather(ctx, s, s.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, h host.Host) (state.Master, error) {
		return state.ReadMaster(ctx, ih, h, s.Cluster.IsAdopted())
	})
	state.DropSuperseded(seen)
	return seen, err
}

// ReadRestoreNotes reads only the notes and ownership markers of the connected masters.
func (s *Session) ReadRestoreNotes(ctx context.Context) (map[string]state.Master, error) {
	seen, err := Gather(ctx, s, s.Connected(s.Cluster.ControlPlanes()), func(ctx context.Context, _ inventory.Host, h host.Host) (m state.Master, err error) {
		if m.Note, err = state.RestoreRecord.Read(ctx, h); err != nil {
			return m, err
		}
		if m.Marker, err = state.ReadMarker(ctx, h); errors.Is(err, fs.ErrNotExist) {
			return m, nil
		}
		return m, err
	})
	state.DropSuperseded(seen)
	return seen, err
}

// ReadLatest returns the one of the masters' copies of a record that counts, or nil. The error names the
// masters whose copy cannot be read.
func ReadLatest[T any](ctx context.Context, s *Session, masters []inventory.Host, record state.Record[T]) (latest *T, _ error) {
	all, err := Gather(ctx, s, masters, func(ctx context.Context, _ inventory.Host, h host.Host) (*T, error) { return record.Read(ctx, h) })
	for _, ih := range masters {
		latest = record.Later(latest, all[ih.Name])
	}
	return latest, err
}

// storeOn gives a record to those of the masters that have joined.
func storeOn[T any](ctx context.Context, s *Session, masters []inventory.Host, record state.Record[T], value T) error {
	return s.Each(ctx, masters, func(ctx context.Context, _ inventory.Host, h host.Host) error {
		if m, err := state.ReadMarker(ctx, h); err != nil || m.Cluster != s.Cluster.Metadata.Name || !m.Established {
			return nil
		}
		return record.Write(ctx, h, value)
	})
}
