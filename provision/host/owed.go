package host

import (
	"encoding/binary"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// owed counts unanswered SFTP requests, and closes the connection when the server stays
// silent too long. With a hung disk sshd still answers keepalives, so callers would wait
// forever. Closing only the session does not work: sshd waits for sftp-server.
type owed struct {
	patience time.Duration

	mu        sync.Mutex
	questions packets
	answers   packets
	n         int
	late      *time.Timer
	gaveUp    atomic.Bool
}

func newOwed(patience time.Duration, end func(why error)) *owed {
	o := &owed{patience: patience}
	o.late = time.AfterFunc(patience, func() { o.gaveUp.Store(true); end(o.silent()) })
	o.late.Stop()
	return o
}

func (o *owed) silent() error {
	return fmt.Errorf("its SFTP server has not answered for %s; the disk may be hanging", o.patience)
}

// explain adds the timeout to an error that it caused.
func (o *owed) explain(err error) error {
	if err == nil || !o.gaveUp.Load() {
		return err
	}
	return fmt.Errorf("%w: %w", o.silent(), err)
}

// heard counts the packets sent (sign 1) or received (sign -1). Each request has one reply.
func (o *owed) heard(of *packets, b []byte, sign int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.n += sign * of.end(b); o.n > 0 {
		o.late.Reset(o.patience)
	} else {
		o.late.Stop()
	}
}

// asking counts requests to the server.
type asking struct {
	io.WriteCloser
	o *owed
}

func (a asking) Write(p []byte) (int, error) {
	a.o.heard(&a.o.questions, p, 1) // count first: the reply may arrive before Write returns
	return a.WriteCloser.Write(p)
}

// answering counts the server's replies.
type answering struct {
	io.Reader
	o *owed
}

func (a answering) Read(p []byte) (int, error) {
	n, err := a.Reader.Read(p)
	a.o.heard(&a.o.answers, p[:n], -1)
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

// end consumes b and returns how many packets end in it.
func (p *packets) end(b []byte) (n int) {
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
