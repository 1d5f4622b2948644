package sftpio

import (
	"encoding/binary"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// watchdog counts unanswered SFTP requests, and closes the connection when the server stays
// silent too long. With a hung disk sshd still answers keepalives, so callers would wait
// forever. Closing only the session does not work: sshd waits for sftp-server.
type watchdog struct {
	patience time.Duration

	mu       sync.Mutex
	requests packets
	replies  packets
	n        int
	late     *time.Timer
	gaveUp   atomic.Bool
}

func newWatchdog(patience time.Duration, end func(why error)) *watchdog {
	o := &watchdog{patience: patience}
	o.late = time.AfterFunc(patience, func() { o.gaveUp.Store(true); end(o.timeoutError()) })
	o.late.Stop()
	return o
}

func (o *watchdog) timeoutError() error {
	return fmt.Errorf("its SFTP server has not answered for %s; the disk may be hanging", o.patience)
}

// explain adds the timeout to an error that it caused.
func (o *watchdog) explain(err error) error {
	if err == nil || !o.gaveUp.Load() {
		return err
	}
	return fmt.Errorf("%w: %w", o.timeoutError(), err)
}

// count counts the packets sent (sign 1) or received (sign -1). Each request has one reply.
func (o *watchdog) count(of *packets, b []byte, sign int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.n += sign * of.consume(b); o.n > 0 {
		o.late.Reset(o.patience)
	} else {
		o.late.Stop()
	}
}

// requestWriter counts requests to the server.
type requestWriter struct {
	io.WriteCloser
	o *watchdog
}

func (a requestWriter) Write(p []byte) (int, error) {
	a.o.count(&a.o.requests, p, 1) // count first: the reply may arrive before Write returns
	return a.WriteCloser.Write(p)
}

// replyReader counts the server's replies.
type replyReader struct {
	io.Reader
	o *watchdog
}

func (a replyReader) Read(p []byte) (int, error) {
	n, err := a.Reader.Read(p)
	a.o.count(&a.o.replies, p[:n], -1)
	if err != nil {
		a.o.late.Stop()
	}
	return n, err
}

// packets finds packet boundaries in a stream. Each packet has a four-byte length prefix.
type packets struct {
	length []byte // the part of the prefix read so far
	left   int    // bytes left in the current packet
}

// consume consumes b and returns how many packets end in it.
func (p *packets) consume(b []byte) (n int) {
	for len(b) > 0 {
		if p.left == 0 {
			some := min(4-len(p.length), len(b))
			p.length, b = append(p.length, b[:some]...), b[some:]
			if len(p.length) == 4 {
				p.left, p.length = int(binary.BigEndian.Uint32(p.length)), p.length[:0]
			}
			continue
		}
		some := min(p.left, len(b))
		p.left, b = p.left-some, b[some:]
		if p.left == 0 {
			n++
		}
	}
	return n
}
