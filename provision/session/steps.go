package session

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
)

// Step is a phase whose functions are handed their host. Done and Explain may be nil.
type Step struct {
	Done    func(context.Context, host.Host) (bool, error)
	Do      func(context.Context, host.Host) error
	Explain func(context.Context, host.Host) ([]phase.Change, error)
}

// HostStep returns the phase of a step on one host.
func (s *Session) HostStep(name string, ih inventory.Host, step Step) phase.Phase {
	return phase.Phase{Name: name, Host: ih.Name, Done: onHost(s, ih, step.Done), Explain: onHost(s, ih, step.Explain), Do: func(ctx context.Context) error {
		h, err := s.Host(ih.Name)
		if err != nil {
			return err
		}
		return step.Do(ctx, h)
	}}
}

func onHost[T any](s *Session, ih inventory.Host, f func(context.Context, host.Host) (T, error)) func(context.Context) (T, error) {
	if f == nil {
		return nil
	}
	return func(ctx context.Context) (none T, _ error) {
		h, err := s.Host(ih.Name)
		if err != nil {
			return none, err
		}
		return f(ctx, h)
	}
}

// Files describes a step that gives a host the files that it lacks.
type Files struct {
	// Due returns them; none if the step is done.
	Due     func(context.Context, host.Host) ([]host.File, error)
	Explain func(host.File) phase.Change
	// Put replaces them; nil uploads them, and tells no process.
	Put func(context.Context, host.Host, []host.File) error
}

// FileStep returns the phase that gives a host its due files.
func (s *Session) FileStep(name string, ih inventory.Host, f Files) phase.Phase {
	return s.HostStep(name, ih, Step{
		Done: func(ctx context.Context, h host.Host) (bool, error) {
			due, err := f.Due(ctx, h)
			return len(due) == 0, err
		},
		Do: func(ctx context.Context, h host.Host) error {
			due, err := f.Due(ctx, h)
			if err == nil && f.Put != nil {
				return f.Put(ctx, h, due)
			} else if err == nil {
				_, err = host.UploadAll(ctx, h, due)
			}
			return err
		},
		Explain: func(ctx context.Context, h host.Host) (changes []phase.Change, _ error) {
			due, err := f.Due(ctx, h)
			for _, file := range due {
				changes = append(changes, f.Explain(file))
			}
			return changes, err
		},
	})
}
