package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// answerTimeout is how long a location may be silent while a small request waits, with all its retries.
	answerTimeout = 15 * time.Second
	// requestsAtOnce bounds the small requests that run side by side.
	requestsAtOnce = 16
)

// errSilent means that a location has not answered within its timeout.
var errSilent = errors.New("no answer")

// line is the connection to a location.
type line struct {
	timeout time.Duration
	hangUp  func() // SFTP's requests take no context, and end only with the connection
	opened  time.Time
	last    atomic.Int64 // when the location last answered, in nanoseconds since opened
}

func newLine(hangUp func()) *line {
	return &line{timeout: answerTimeout, hangUp: hangUp, opened: time.Now()}
}

// heard notes an answer. It counts for all waiting requests, because they may queue behind a transfer.
func (l *line) heard() { l.last.Store(int64(time.Since(l.opened))) }

// patiently runs requests that end with ctx. After that, the location may have to be opened again.
func (l *line) patiently(ctx context.Context, requests func(context.Context) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	stop := context.AfterFunc(ctx, l.hangUp)
	defer stop()
	err := requests(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// promptly is patiently for requests that also end when the location is silent. extra adds to the first wait.
func (l *line) promptly(ctx context.Context, extra time.Duration, requests func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for wait := l.timeout + extra; wait > 0; wait = l.timeout + time.Duration(l.last.Load()) - time.Since(l.opened) {
			if timing.Sleep(ctx, wait) != nil {
				return
			}
		}
		cancel(fmt.Errorf("%w for %s", errSilent, l.timeout))
	}()
	return l.patiently(ctx, requests)
}

// reader wraps a transfer, so that its progress counts as an answer.
func (l *line) reader(ctx context.Context, r io.Reader) *trackingReader {
	return &trackingReader{ctx: ctx, r: r, progress: l.heard}
}

// trackingReader fails once its context ends, and records read errors.
type trackingReader struct {
	ctx      context.Context
	r        io.Reader
	progress func() // may be nil
	err      error
}

func (t *trackingReader) Read(p []byte) (n int, err error) {
	if err = t.ctx.Err(); err == nil {
		n, err = t.r.Read(p)
	}
	if n > 0 && t.progress != nil {
		t.progress()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		t.err = err
	}
	return n, err
}
