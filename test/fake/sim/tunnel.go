package sim

import (
	"errors"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// backlog is a connection that the server accepts only on first use. Most are port checks that
// close without sending anything.
type backlog struct {
	to   *bufconn.Listener
	once sync.Once
	conn net.Conn
	err  error
}

func (b *backlog) taken() (net.Conn, error) {
	b.once.Do(func() { b.conn, b.err = b.to.Dial() })
	return b.conn, b.err
}

func (b *backlog) Close() error {
	b.once.Do(func() { b.err = net.ErrClosed })
	if b.conn == nil {
		return nil
	}
	return b.conn.Close()
}

func (b *backlog) Read(p []byte) (int, error) {
	conn, err := b.taken()
	if err != nil {
		return 0, err
	}
	return conn.Read(p)
}

func (b *backlog) Write(p []byte) (int, error) {
	conn, err := b.taken()
	if err != nil {
		return 0, err
	}
	return conn.Write(p)
}

func (b *backlog) LocalAddr() net.Addr  { return b.to.Addr() }
func (b *backlog) RemoteAddr() net.Addr { return b.to.Addr() }

func (b *backlog) SetDeadline(t time.Time) error {
	return errors.Join(b.SetReadDeadline(t), b.SetWriteDeadline(t))
}

func (b *backlog) SetReadDeadline(t time.Time) error {
	conn, err := b.taken()
	if err != nil {
		return err
	}
	return conn.SetReadDeadline(t)
}

func (b *backlog) SetWriteDeadline(t time.Time) error {
	conn, err := b.taken()
	if err != nil {
		return err
	}
	return conn.SetWriteDeadline(t)
}

// tunnel is a connection through one host to another.
type tunnel struct {
	net.Conn
	via, to *Host
}

func (t *tunnel) Close() error {
	t.via.w.mu.Lock()
	delete(t.via.tunnels, t)
	delete(t.to.tunnels, t)
	t.via.w.mu.Unlock()
	return t.Conn.Close()
}

// closeTunnels ends every connection through the host and to it.
func (h *Host) closeTunnels() {
	for t := range h.tunnels {
		delete(t.via.tunnels, t)
		delete(t.to.tunnels, t)
		t.Conn.Close()
	}
}
