// Package slowline is the line between a distant operator and the hosts: a TCP proxy with
// delay, jitter and a limited rate. It needs no support from the kernel.
package slowline

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Shape describes a line. The zero value only counts bytes.
type Shape struct {
	RoundTrip time.Duration
	// Jitter is the most by which a round trip is longer or shorter. Bytes keep their order.
	Jitter time.Duration
	Seed   uint64 // of the jitter
	// Up and Down are the bits per second to and from the hosts, for all connections together.
	// Zero is unlimited.
	Up, Down int64
}

// Mbit is one megabit per second.
const Mbit = 1_000_000

// Line carries any number of connections, which share its rate.
type Line struct {
	up, down direction
	closed   context.Context
	close    func()

	mu    sync.Mutex
	shape Shape
	dice  *rand.Rand
	moved map[string]string // by Reroute: the near end of each far address
}

type direction struct {
	bytes atomic.Int64
	free  time.Time // when the last byte that was given to it has left; guarded by Line.mu
}

// New returns a line. The caller closes it.
func New(shape Shape) *Line {
	l := &Line{moved: map[string]string{}}
	l.closed, l.close = context.WithCancel(context.Background())
	l.Reshape(shape)
	return l
}

// Reshape changes the line, also for its open connections.
func (l *Line) Reshape(shape Shape) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shape, l.dice = shape, rand.New(rand.NewPCG(shape.Seed, 0))
}

// Close stops listening and drops every connection.
func (l *Line) Close() { l.close() }

// Bytes returns how much has crossed the line so far, to the hosts and from them.
func (l *Line) Bytes() (up, down int64) { return l.up.bytes.Load(), l.down.bytes.Load() }

// Forward returns a loopback address whose connections cross the line to target.
func (l *Line) Forward(target string) (string, error) { return l.forward("127.0.0.1:0", target) }

func (l *Line) forward(near, target string) (string, error) {
	listener, err := net.Listen("tcp", near)
	if err != nil {
		return "", err
	}
	context.AfterFunc(l.closed, func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go l.connect(conn, target)
		}
	}()
	return listener.Addr().String(), nil
}

// connect joins an accepted connection to its target. The operator's kernel has completed TCP's
// handshake at once, so the handshake's one and a half round trips pass here.
func (l *Line) connect(near net.Conn, target string) {
	defer func() { _ = near.Close() }()
	if !l.await(time.Now().Add(l.oneWay() + l.oneWay() + l.oneWay())) {
		return
	}
	far, err := (&net.Dialer{}).DialContext(l.closed, "tcp", target)
	if err != nil {
		return
	}
	defer func() { _ = far.Close() }()
	defer context.AfterFunc(l.closed, func() { _, _ = near.Close(), far.Close() })()
	var both sync.WaitGroup
	both.Go(func() { l.carry(&l.up, far, near) })
	both.Go(func() { l.carry(&l.down, near, far) })
	both.Wait()
}

const (
	packetSize = 16 << 10
	// inFlight bounds the packets on their way in one direction of a connection. It is far
	// above SSH's window.
	inFlight = 4096
	// ahead is how long before its turn a packet is taken, so that a late timer costs no rate.
	ahead = 10 * time.Millisecond
)

type packet struct {
	data    []byte
	arrives time.Time
}

// carry copies one direction. It reads on while earlier packets are on their way.
func (l *Line) carry(d *direction, to, from net.Conn) {
	packets := make(chan packet, inFlight)
	go func() {
		defer close(packets)
		buffer := make([]byte, packetSize)
		for {
			n, err := from.Read(buffer)
			left := l.reserve(d, n)
			packets <- packet{append([]byte(nil), buffer[:n]...), left.Add(l.oneWay())}
			if err != nil || !l.await(left.Add(-ahead)) {
				return
			}
		}
	}()
	var out io.Writer = to
	for p := range packets {
		l.await(p.arrives)
		d.bytes.Add(int64(len(p.data)))
		if _, err := out.Write(p.data); err != nil {
			out = io.Discard
			_ = from.Close()
		}
	}
	_ = to.(*net.TCPConn).CloseWrite()
}

// reserve queues n bytes behind those of all connections, and returns when they have left.
func (l *Line) reserve(d *direction, n int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, rate := time.Now(), l.shape.Down
	if d == &l.up {
		rate = l.shape.Up
	}
	if rate == 0 {
		return now
	}
	if d.free.Before(now) {
		d.free = now
	}
	d.free = d.free.Add(time.Duration(int64(n) * 8 * int64(time.Second) / rate))
	return d.free
}

func (l *Line) oneWay() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return (l.shape.RoundTrip + time.Duration((2*l.dice.Float64()-1)*float64(l.shape.Jitter))) / 2
}

// await reports false if the line was closed before the time came.
func (l *Line) await(when time.Time) bool {
	if wait := time.Until(when); wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-l.closed.Done():
		}
	}
	return l.closed.Err() == nil
}
