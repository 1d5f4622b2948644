package session

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// WithAPI hands a step the client of an API server that is ready when the step runs.
func (s *Session) WithAPI(f func(context.Context, *kube.Client) error) func(context.Context) error {
	return phase.Doing(s.AnyAPI, f)
}

// WithAPIOf hands a step the client of one master's API server.
func (s *Session) WithAPIOf(ih inventory.Host, f func(context.Context, *kube.Client) error) func(context.Context) error {
	return phase.Doing(func(ctx context.Context) (*kube.Client, error) { return s.API(ctx, ih) }, f)
}

// FromAPI is WithAPI for a Done or an Explain.
func FromAPI[T any](s *Session, f func(context.Context, *kube.Client) (T, error)) func(context.Context) (T, error) {
	return phase.Asking(s.AnyAPI, f)
}

// Gather is Each for a question. It returns the answers by host name, without those that failed.
func Gather[T any](ctx context.Context, s *Session, hosts []inventory.Host, ask func(context.Context, inventory.Host, host.Host) (T, error)) (map[string]T, error) {
	return gather(ctx, s.Each, hosts, ask)
}

// GatherOrLeaveOut is Gather, but leaves the workers that fail out if it may.
func GatherOrLeaveOut[T any](ctx context.Context, s *Session, hosts []inventory.Host, ask func(context.Context, inventory.Host, host.Host) (T, error)) (map[string]T, error) {
	return gather(ctx, s.EachOrLeaveOut, hosts, ask)
}

type visit func(context.Context, []inventory.Host, func(context.Context, inventory.Host, host.Host) error) error

func gather[T any](ctx context.Context, each visit, hosts []inventory.Host, ask func(context.Context, inventory.Host, host.Host) (T, error)) (map[string]T, error) {
	var mu sync.Mutex
	answers := map[string]T{}
	err := each(ctx, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		answer, err := ask(ctx, ih, h)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			answers[ih.Name] = answer
		}
		return err
	})
	return answers, err
}

// Where returns the sorted names of the hosts for which is holds.
func (s *Session) Where(ctx context.Context, hosts []inventory.Host, is func(context.Context, inventory.Host, host.Host) (bool, error)) ([]string, error) {
	answers, err := Gather(ctx, s, hosts, is)
	maps.DeleteFunc(answers, func(_ string, yes bool) bool { return !yes })
	return slices.Sorted(maps.Keys(answers)), err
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
	h := s.On(ih.Name)
	return phase.Over(phase.Phase{Name: name, Host: ih.Name}, phase.Items[host.File]{
		Due: func(ctx context.Context) ([]host.File, error) { return f.Due(ctx, h) },
		Do: func(ctx context.Context, due []host.File) error {
			if f.Put != nil {
				return f.Put(ctx, h, due)
			}
			_, err := host.UploadAll(ctx, h, due)
			return err
		},
		Explain: f.Explain,
	})
}
