package sim

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// connection is one run's connection to a host. Its writes are fenced by the epoch it raised,
// as on a real host.
type connection struct {
	*Host
	lock *lock
}

// lock is a host.Lock.
type lock struct {
	c      *connection
	who    host.Holder
	hooks  host.LockHooks
	began  time.Time
	found  string
	raised string
	asleep bool // no heartbeat is acknowledged
}

// Lock implements host.Locker.
func (c *connection) Lock(ctx context.Context, who host.Holder, hooks host.LockHooks) (host.Lock, error) {
	h := c.Host
	l := &lock{c: c, who: who, hooks: hooks, began: time.Now()}
	err := h.lockCall(ctx, "lock", func() error {
		if h.holder != nil {
			return &host.BusyError{Host: h.name, Holder: h.holder.who, Age: time.Since(h.holder.began)}
		}
		h.holder, l.found = l, h.Epoch
		return nil
	})
	if err != nil {
		l.Release() // a session that was cut ends
		return nil, err
	}
	return l, nil
}

// Holder implements host.Locker.
func (c *connection) Holder(ctx context.Context) (by *host.BusyError, err error) {
	err = c.call(ctx, "who holds the lock", false, 1, once(func() error {
		if h := c.holder; h != nil {
			by = &host.BusyError{Host: c.name, Holder: h.who, Age: time.Since(h.began)}
		}
		return nil
	}))
	return by, err
}

// ReadFile implements host.Reader. Journals are kept apart from Files so that worlds can be
// compared.
func (c *connection) ReadFile(ctx context.Context, path string) (data []byte, err error) {
	id, found := strings.CutPrefix(path, host.JournalDir+"/")
	if !found {
		return c.Host.ReadFile(ctx, path)
	}
	err = c.call(ctx, "read "+path, false, 1, once(func() error {
		lines, ok := c.Journals[strings.TrimSuffix(id, ".jsonl")]
		if !ok {
			return fmt.Errorf("%s: %s: %w", c.name, path, fs.ErrNotExist)
		}
		data = []byte(strings.Join(lines, "\n") + "\n")
		return nil
	}))
	return data, err
}

// Epoch implements host.Lock.
func (l *lock) Epoch() string { return l.found }

// Raise implements host.Lock.
func (l *lock) Raise(ctx context.Context, epoch string) error {
	h := l.c.Host
	return h.lockCall(ctx, "raise", func() error {
		if h.holder != l {
			h.w.t.Errorf("sim: %s: the epoch is raised by one who does not hold the host", h.name)
		}
		h.Epoch, h.by, l.raised, l.c.lock = epoch, l.who, epoch, l
		return nil
	})
}

// Fresh implements host.Lock.
func (l *lock) Fresh() bool {
	l.c.w.mu.Lock()
	defer l.c.w.mu.Unlock()
	return !l.asleep && l.c.holder == l && !l.c.off && !l.c.lost()
}

// Note implements host.Lock.
func (l *lock) Note(n int, line string, _ bool) {
	w := l.c.w
	w.mu.Lock()
	dead := w.dead
	if !dead {
		l.c.Journals[l.who.Operation] = append(l.c.Journals[l.who.Operation], line)
	}
	w.mu.Unlock()
	if !dead && l.hooks.Noted != nil {
		go l.hooks.Noted(n) // asynchronously, as on a real host
	}
}

// Flush implements host.Lock.
func (l *lock) Flush(context.Context) error { return nil }

// Release implements host.Lock.
func (l *lock) Release() {
	l.c.w.mu.Lock()
	defer l.c.w.mu.Unlock()
	if l.c.holder == l {
		l.c.holder = nil
		l.c.endServer()
	}
}

// Freeze suspends every running operation, so that its locks expire.
func (w *World) Freeze() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.hosts {
		if h.holder != nil {
			h.holder.asleep = true
			w.asleep = append(w.asleep, h.holder)
			h.holder = nil
		}
	}
}

// Wake makes frozen operations reacquire their locks. One that finds a new epoch is fenced. One
// that finds the host locked stays stale.
func (w *World) Wake() {
	w.mu.Lock()
	sleepers := w.asleep
	w.asleep = nil
	var late []*lock
	for _, l := range sleepers {
		switch h := l.c.Host; {
		case h.Epoch != l.raised:
			late = append(late, l)
		case h.holder == nil:
			h.holder, l.asleep = l, false
		}
	}
	w.mu.Unlock()
	for _, l := range late {
		l.markFenced(&host.FencedError{Host: l.c.name, By: l.c.by})
	}
}

// markFenced notifies the operation asynchronously, because its hook may need the world's lock.
func (l *lock) markFenced(e *host.FencedError) {
	if f := l.hooks.Fenced; f != nil {
		go f(e)
	}
}

// Close ends the connection, and with it the lock.
func (c *connection) Close() error {
	if c.lock != nil {
		c.lock.Release()
	}
	return c.Host.Close()
}

type lockKey struct{}

// under runs before a write and marks the context as holding the lock.
func (c *connection) under(ctx context.Context) (context.Context, error) {
	if c.lock == nil {
		return ctx, nil
	}
	if f := c.lock.hooks.Before; f != nil {
		if err := f(ctx); err != nil {
			return nil, err
		}
	}
	return context.WithValue(ctx, lockKey{}, c.lock), nil
}

// fenced is the host's check of each write. Writing without the lock while another run holds it
// is a product bug.
func (h *Host) fenced(ctx context.Context, name string, writes bool) error {
	l, _ := ctx.Value(lockKey{}).(*lock)
	switch {
	case !writes:
	case l == nil && h.holder != nil:
		h.w.t.Errorf("sim: %s: %s: a change without the lock, which %s holds", h.name, name, h.holder.who.Operation)
	case l != nil && h.Epoch != l.raised:
		e := &host.FencedError{Host: h.name, By: h.by}
		l.markFenced(e)
		return e
	}
	return nil
}

// Run implements host.Writer.
func (c *connection) Run(ctx context.Context, cmd host.Command) ([]byte, error) {
	ctx, err := c.under(ctx)
	if err != nil {
		return nil, err
	}
	return c.Host.Run(ctx, cmd)
}

// Upload implements host.Writer.
func (c *connection) Upload(ctx context.Context, f host.File) (bool, error) {
	changed, err := c.UploadAll(ctx, []host.File{f})
	return len(changed) > 0, err
}

// UploadAll is Upload for many files.
func (c *connection) UploadAll(ctx context.Context, files []host.File) ([]string, error) {
	ctx, err := c.under(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: upload: %w", c.name, err)
	}
	return c.Host.UploadAll(ctx, files)
}

// MoveAside implements host.Writer.
func (c *connection) MoveAside(ctx context.Context, path string) (string, error) {
	ctx, err := c.under(ctx)
	if err != nil {
		return "", err
	}
	return c.Host.MoveAside(ctx, path)
}

// Step implements host.Writer.
func (c *connection) Step(ctx context.Context, s host.Step) (host.StepResult, error) {
	ctx, err := c.under(ctx)
	if err != nil {
		return host.StepResult{}, err
	}
	return c.Host.Step(ctx, s)
}
