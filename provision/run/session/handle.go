package session

import (
	"context"
	"errors"
	"io/fs"
	"net"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sftpio"
)

// On returns the host that a step is handed. Every call on it fails while the host is down or left out,
// so a step may keep it from the moment it is listed.
func (s *Session) On(name string) host.Host { return handle{s, name} }

type handle struct {
	s    *Session
	name string
}

// call keeps the reason for a missing connection from passing for the host's own answer: a key file that
// is missing here is not a file that is missing there.
func call[T any](on handle, f func(host.Host) (T, error)) (none T, _ error) {
	h, err := on.s.Host(on.name)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.As(err, new(*host.RunError)):
		return none, errors.New(err.Error())
	case err != nil:
		return none, err
	}
	return f(h)
}

func (on handle) Name() string { return on.name }

// Close leaves the connection to the session.
func (on handle) Close() error { return nil }

func (on handle) Query(ctx context.Context, argv ...string) ([]byte, error) {
	return call(on, func(h host.Host) ([]byte, error) { return h.Query(ctx, argv...) })
}

func (on handle) ReadFile(ctx context.Context, path string) ([]byte, error) {
	return call(on, func(h host.Host) ([]byte, error) { return h.ReadFile(ctx, path) })
}

func (on handle) Stat(ctx context.Context, paths ...string) (map[string]host.FileInfo, error) {
	return call(on, func(h host.Host) (map[string]host.FileInfo, error) { return h.Stat(ctx, paths...) })
}

func (on handle) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return call(on, func(h host.Host) (net.Conn, error) { return h.DialContext(ctx, network, address) })
}

func (on handle) Run(ctx context.Context, cmd host.Command) ([]byte, error) {
	return call(on, func(h host.Host) ([]byte, error) { return h.Run(ctx, cmd) })
}

func (on handle) Upload(ctx context.Context, f host.File) (bool, error) {
	return call(on, func(h host.Host) (bool, error) { return h.Upload(ctx, f) })
}

func (on handle) UploadAll(ctx context.Context, files []host.File) ([]string, error) {
	return call(on, func(h host.Host) ([]string, error) { return host.UploadAll(ctx, h, files) })
}

func (on handle) SFTP(ctx context.Context) (*sftpio.FileServer, error) {
	return call(on, func(h host.Host) (*sftpio.FileServer, error) { return host.Files(ctx, h) })
}

func (on handle) MoveAside(ctx context.Context, path string) (string, error) {
	return call(on, func(h host.Host) (string, error) { return h.MoveAside(ctx, path) })
}

func (on handle) Step(ctx context.Context, step host.Step) (host.StepResult, error) {
	return call(on, func(h host.Host) (host.StepResult, error) { return h.Step(ctx, step) })
}

func (on handle) Lock(ctx context.Context, who host.Holder, hooks host.LockHooks) (host.Lock, error) {
	return call(on, func(h host.Host) (host.Lock, error) { return h.Lock(ctx, who, hooks) })
}

func (on handle) Holder(ctx context.Context) (*host.BusyError, error) {
	return call(on, func(h host.Host) (*host.BusyError, error) { return h.Holder(ctx) })
}
