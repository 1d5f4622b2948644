// Package look asks a host many questions in one command. It changes no answer, only what they cost: whatever
// a look has not covered is asked in the usual way.
//
// A run looks at each host once. A new question of an idle apply belongs in that workflow's look.go, or it costs a
// command on every host.
package look

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// Questions is a host.Reader that only notes what it is asked. It pretends that every path exists, so that
// reads which depend on that are noted too, and that no file can be read.
type Questions struct {
	Paths, Files []string // to describe, and to read
	Queries      [][]string
	Last         [][]string // queries that follow all else
	Holder       bool       // who holds the host's lock

	mu sync.Mutex
}

// Taker is a host that can answer Questions together. It keeps the answers among the readings of ctx.
type Taker interface {
	Look(ctx context.Context, q *Questions)
}

// Take calls ask, to learn what will be asked of a host while ctx reuses answers, and fetches all that at
// once. ask gets no true answers, so it must keep none.
func Take(ctx context.Context, h host.Reader, ask func(*Questions)) {
	if wrapper, is := h.(interface{ Unwrap() host.Reader }); is {
		Take(ctx, wrapper.Unwrap(), ask)
	} else if taker, can := h.(Taker); can && phase.Reuses(ctx) {
		var q Questions
		ask(&q)
		taker.Look(ctx, &q)
	}
}

// Name implements host.Reader.
func (*Questions) Name() string { return "" }

// Query implements host.Reader.
func (q *Questions) Query(_ context.Context, argv ...string) ([]byte, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !slices.ContainsFunc(q.Queries, func(known []string) bool { return slices.Equal(known, argv) }) {
		q.Queries = append(q.Queries, argv)
	}
	return nil, nil
}

// ReadFile implements host.Reader.
func (q *Questions) ReadFile(_ context.Context, path string) ([]byte, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.Files = append(q.Files, path)
	return nil, fs.ErrNotExist
}

// Stat implements host.Reader.
func (q *Questions) Stat(_ context.Context, paths ...string) (map[string]host.FileInfo, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.Paths = append(q.Paths, paths...)
	all := map[string]host.FileInfo{}
	for _, path := range paths {
		all[path] = host.FileInfo{}
	}
	return all, nil
}

// DialContext implements host.Reader.
func (*Questions) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}
