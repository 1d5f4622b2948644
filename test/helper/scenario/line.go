package scenario

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// Ballast is the number of bytes that AddBallast adds to each snapshot. They shrink to half when compressed.
const Ballast = 8 << 20

// AddBallast makes the snapshots of c's masters outweigh all else that a run sends.
func AddBallast(w *sim.World, c *inventory.Cluster) {
	data := make([]byte, Ballast)
	random := rand.NewChaCha8([32]byte{})
	for piece := range slices.Chunk(data, 512<<10) {
		_, _ = random.Read(piece[:256<<10]) // never fails
	}
	for _, ih := range c.ControlPlanes() {
		w.Host(ih.Name).Files[sim.Ballast] = sim.File{Mode: 0o600, Content: data}
	}
}

// Line counts the bytes of files, streams and tunnels between the operator and the hosts, in both directions.
type Line struct{ bytes atomic.Int64 }

// Copies returns what has crossed, in multiples of Ballast.
func (l *Line) Copies() float64 { return float64(l.bytes.Load()) / Ballast }

func (l *Line) Write(p []byte) (int, error) {
	l.bytes.Add(int64(len(p)))
	return len(p), nil
}

// Over returns dial with the line before it.
func (l *Line) Over(dial session.Dial) session.Dial {
	return func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, base string) (host.Host, error) {
		h, err := dial(ctx, c, ih, base)
		if err != nil {
			return nil, err
		}
		return countedHost{h, l}, nil
	}
}

type countedHost struct {
	host.Host
	line *Line
}

func (h countedHost) count(data []byte, err error) ([]byte, error) {
	h.line.bytes.Add(int64(len(data)))
	return data, err
}

func (h countedHost) ReadFile(ctx context.Context, path string) ([]byte, error) {
	return h.count(h.Host.ReadFile(ctx, path))
}

func (h countedHost) Query(ctx context.Context, argv ...string) ([]byte, error) {
	return h.count(h.Host.Query(ctx, argv...))
}

func (h countedHost) Run(ctx context.Context, cmd host.Command) ([]byte, error) {
	if cmd.Stdin != nil {
		cmd.Stdin = io.TeeReader(cmd.Stdin, h.line)
	}
	if cmd.Stdout != nil {
		cmd.Stdout = io.MultiWriter(cmd.Stdout, h.line)
	}
	return h.count(h.Host.Run(ctx, cmd))
}

func (h countedHost) Upload(ctx context.Context, f host.File) (bool, error) {
	h.line.bytes.Add(max(f.Size, int64(len(f.Content))))
	return h.Host.Upload(ctx, f)
}

func (h countedHost) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := h.Host.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return countedConn{conn, h.line}, nil
}

type countedConn struct {
	net.Conn
	line *Line
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.line.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.line.bytes.Add(int64(n))
	return n, err
}
