package etcddata

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// PushAll returns the stages that give every master the snapshot. The others get it from the first,
// so that it crosses the operator's link at most once.
func (r *Rebuild) PushAll() []phase.Stage {
	masters, network := r.Cluster.ControlPlanes(), &ferry.Network{}
	first := max(0, slices.IndexFunc(masters, func(ih inventory.Host) bool { return r.Source.LiesOn(ih.Name) }))
	push := func(ih inventory.Host) phase.Phase { return r.push(ih, network) }
	return []phase.Stage{
		phase.One(push(masters[first])),
		phase.InParallel(slices.Delete(slices.Clone(masters), first, first+1), push),
	}
}

// Push gives a master the snapshot: from its own disk, from another master, or from this machine.
func (r *Rebuild) Push(ih inventory.Host) phase.Phase { return r.push(ih, &ferry.Network{}) }

func (r *Rebuild) push(ih inventory.Host, network *ferry.Network) phase.Phase {
	file := ferry.File{Path: r.Source.hostPath(), Sum: r.Source.Sum, Size: r.Source.Size}
	return phase.Phase{
		Name: "push", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			if r.HasNewData(ih) || r.Seen[ih.Name].Unpacked == r.Note.Token {
				return true, nil
			}
			there, err := r.On(ih.Name).Stat(ctx, file.Path)
			return file.Sum != "" && there[file.Path].Sum == file.Sum, err // a snapshot not yet taken has no checksum
		},
		Do: func(ctx context.Context) error {
			return r.deliver(ctx, ferry.Master{Host: r.On(ih.Name), Address: ih.IP().String()}, file, network)
		},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeFile, Name: file.Path, Mode: "0600", Bytes: file.Size,
			Withheld: phase.WithheldSecret,
		}),
	}
}

// holder is a master with a file that should be the snapshot.
type holder struct {
	ferry.Master
	file string
}

// holders returns the snapshot's copies on the masters. A master that does not answer has none.
func (r *Rebuild) holders(ctx context.Context) (all []holder) {
	s, stores := r.Source.Holders, onmasters.Stores(r.Cluster)
	if s == nil {
		s = r.Session
	}
	masters, _ := onmasters.Survey(ctx, s, stores...)
	add := func(name, file string) {
		m, answered := masters.On(name)
		if answered && !slices.ContainsFunc(all, func(h holder) bool { return h.Host.Name() == name && h.file == file }) {
			all = append(all, holder{m.Master, file})
		}
	}
	if v := r.Source.onMaster; v != nil {
		add(v.Host, v.Snapshot())
	}
	for _, m := range masters {
		if slices.Contains(m.Paths, r.Source.hostPath()) {
			add(m.Host.Name(), r.Source.hostPath())
		}
	}
	for _, b := range masters.WithSnapshot(r.Source.Manifest) {
		add(b.Host, b.Snapshot())
	}
	return all
}

// deliver tries the ways to a master in the order of their cost.
func (r *Rebuild) deliver(ctx context.Context, to ferry.Master, file ferry.File, network *ferry.Network) error {
	var own, others []holder
	for _, h := range r.holders(ctx) {
		if h.Host.Name() != to.Host.Name() {
			others = append(others, h)
		} else if h.file != file.Path { // Done has found that one damaged
			own = append(own, h)
		}
	}
	var ways []func() error
	for _, h := range own {
		ways = append(ways, func() error { return ferry.Link(ctx, to.Host, h.file, r.Source.toVerify(h, file)) })
	}
	for _, h := range others {
		ways = append(ways, func() error { return network.Pass(ctx, h.Master, h.file, to, file) })
	}
	if _, err := os.Stat(r.Source.File); err == nil {
		ways = append(ways, func() error { return ferry.Upload(ctx, to.Host, file, r.Source.open) })
	}
	for _, h := range others { // through this machine
		ways = append(ways, func() error { return ferry.Upload(ctx, to.Host, file, ferry.OnHost(h.Host, h.file)) })
	}
	err := fmt.Errorf("neither this machine nor a master has the snapshot of %s", r.Source.Dir)
	for i, way := range ways {
		if i > 0 {
			phase.Tell(ctx, fmt.Sprintf("%v; %s gets the snapshot in another way", err, to.Host.Name()))
		}
		if err = way(); err == nil || ctx.Err() != nil {
			return err
		}
	}
	return err
}

// toVerify drops the sum for the copy that this run has verified.
func (s Source) toVerify(h holder, file ferry.File) ferry.File {
	if v := s.onMaster; v != nil && v.Host == h.Host.Name() && v.Snapshot() == h.file {
		file.Sum = ""
	}
	return file
}

func (s Source) open(_ context.Context, offset int64) (io.ReadCloser, error) {
	f, err := os.Open(s.File)
	if err != nil {
		return nil, err
	}
	if _, err := f.Seek(offset, io.SeekStart); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
