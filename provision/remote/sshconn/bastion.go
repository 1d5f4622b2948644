package sshconn

import (
	"context"
	"net"
	"sync"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// bastions are the connections to jump hosts, by Config.id. Hosts behind a bastion share
// one login. Separate logins would hit its MaxStartups, or its penalties if the key is
// wrong.
var bastions = struct {
	sync.Mutex
	open map[string]*bastion
}{open: map[string]*bastion{}}

type bastion struct {
	users  int // guarded by bastions
	cancel func()
	ready  chan struct{} // closed when conn or err is set
	conn   *Conn
	err    error
}

// useBastion connects to a jump host, or reuses the open connection. The last release closes it.
func useBastion(ctx context.Context, cfg Config) (c *Conn, release func(), err error) {
	id := cfg.id()
	bastions.Lock()
	b := bastions.open[id]
	if b == nil || b.broken() {
		b = dialBastion(ctx, cfg)
		bastions.open[id] = b
	}
	b.users++
	bastions.Unlock()
	select {
	case <-b.ready:
		c, err = b.conn, b.err
	case <-ctx.Done():
		err = &host.UnreachableError{Host: cfg.Name, Address: cfg.HostPort(), Err: ctx.Err()}
	}
	if err != nil {
		b.release(id)
		return nil, nil, err
	}
	return c, func() { b.release(id) }, nil
}

// dialBastion connects in the background. The connection is shared, so it ignores the
// first caller's cancellation and WhenGreeted callback.
func dialBastion(ctx context.Context, cfg Config) *bastion {
	link := timing.LinkOf(ctx)
	loggingIn := sync.OnceValue(link.BastionGreeted)
	ctx, cancel := context.WithCancel(host.WhenGreeted(context.WithoutCancel(ctx), func() { loggingIn() }))
	b := &bastion{cancel: cancel, ready: make(chan struct{})}
	go func() {
		b.conn, b.err = Open(ctx, cfg)
		close(b.ready)
		if b.err == nil {
			context.AfterFunc(ctx, func() { b.conn.Shut(net.ErrClosed) })
			<-b.conn.serving
		}
		loggedIn := loggingIn()
		loggedIn()
	}()
	return b
}

func (b *bastion) broken() bool {
	select {
	case <-b.ready:
		return b.err != nil || b.conn.Dead()
	default:
		return false
	}
}

func (b *bastion) release(id string) {
	bastions.Lock()
	defer bastions.Unlock()
	if b.users--; b.users > 0 {
		return
	}
	b.cancel()
	if bastions.open[id] == b {
		delete(bastions.open, id)
	}
}
