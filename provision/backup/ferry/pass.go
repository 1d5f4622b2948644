package ferry

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/spread"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// The bounds of a piece, in bytes before compression. Each piece costs a few round trips to the
// operator, and a killed transfer repeats one.
const (
	smallestPiece = 1 << 20
	largestPiece  = 64 << 20
)

// piecePatience only ends a hanging disk. A Route notices a stalled link much sooner.
const piecePatience = 20 * time.Minute

// Master is a host, with the address at which the other masters reach it.
type Master struct {
	Host    host.Host
	Address string
}

// Network passes snapshots from master to master, while the run holds their locks. Its zero value is ready for concurrent use.
//
// The sender compresses each piece, and encrypts it with a key that is drawn for this transfer. The key
// and the encrypted piece's SHA-256 travel over SSH. The receiver fetches the piece as it does
// software, and decrypts it only if that sum is right. Both hosts need openssl.
type Network struct {
	servers spread.Run
	mu      sync.Mutex
	users   int
}

// Pass gives a master what it lacks of a file that another one has.
func (n *Network) Pass(ctx context.Context, from Master, file string, to Master, f File) error {
	defer n.use(ctx)()
	return receive(ctx, to.Host, f, func(ctx context.Context, offset int64, codec string) error {
		route, err := n.servers.Route(ctx, spread.Member{Host: from.Host, Address: from.Address}, spread.Member{Host: to.Host, Address: to.Address})
		if err != nil {
			return err
		}
		p := &passage{route: route, from: from.Host, to: to.Host, file: file, target: f, codec: codec, key: rand.Text() + rand.Text() + "\n"}
		p.arrived.Store(offset)
		what := fmt.Sprintf("%s fetches the snapshot from %s", to.Host.Name(), from.Host.Name())
		tellResumed(ctx, what, offset, f.Size)
		measure := func(context.Context) (phase.Measure, error) {
			return phase.Measure{What: what, Done: p.arrived.Load(), Total: f.Size}, nil
		}
		return untilStall(ctx, piecePatience, what, "a disk may be hanging", phase.Tracked(phase.Check{Name: what, Run: p.run}, measure).Run)
	})
}

// use keeps the senders' servers until the last transfer has ended.
func (n *Network) use(ctx context.Context) (end func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.users++
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.users--
		if n.users == 0 {
			n.servers.Close(ctx)
		}
	}
}

// passage is one transfer between two masters.
type passage struct {
	route    spread.Route
	from, to host.Host
	file     string // on the sender
	target   File
	codec    string // the best that the receiver reads
	key      string
	arrived  atomic.Int64
}

// piece is a part of the file, sealed on the sender.
type piece struct {
	offset, end int64
	sum, codec  string
	size        int64 // when sealed
}

// run seals each piece while the one before it travels.
func (p *passage) run(ctx context.Context) error {
	current, err := p.seal(ctx, p.arrived.Load())
	if err != nil {
		return err
	}
	var delivered []string
	for current.end < p.target.Size {
		var next piece
		var sealing sync.WaitGroup
		var sealErr error
		sealing.Go(func() { next, sealErr = p.seal(ctx, current.end, delivered...) })
		err := p.deliver(ctx, current)
		sealing.Wait()
		if err != nil {
			return err
		}
		if sealErr != nil {
			return sealErr
		}
		current, delivered = next, []string{current.sum}
	}
	return p.deliver(ctx, current)
}

func (p *passage) seal(ctx context.Context, offset int64, delivered ...string) (piece, error) {
	length := min(max((p.target.Size+3)/4, smallestPiece), largestPiece, p.target.Size-offset)
	said, err := call(ctx, p.from, p.key, append([]string{"seal", p.file, decimal(offset), decimal(length), p.codec, spread.StoreDir}, delivered...)...)
	if err != nil {
		return piece{}, err
	}
	sealed := piece{offset: offset, end: offset + length}
	if _, err := fmt.Sscan(strings.Join(said, " "), &sealed.sum, &sealed.size, &sealed.codec); err != nil {
		return piece{}, fmt.Errorf("%s: sealing a piece of the snapshot: %w", p.from.Name(), err)
	}
	if sealed.codec != p.codec && sealed.codec != "gzip" { // the receiver runs it
		return piece{}, fmt.Errorf("%s: unknown compression %q", p.from.Name(), sealed.codec)
	}
	return sealed, nil
}

func (p *passage) deliver(ctx context.Context, sealed piece) error {
	if err := p.route.Fetch(ctx, host.File{Path: p.target.Path + ".piece", Mode: 0o600, Sum: sealed.sum, Size: sealed.size}); err != nil {
		return err
	}
	if _, err := call(ctx, p.to, p.key, "unseal", p.target.Path, decimal(sealed.offset), sealed.codec); err != nil {
		return err
	}
	p.arrived.Store(sealed.end)
	return nil
}
