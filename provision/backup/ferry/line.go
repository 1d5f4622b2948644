package ferry

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/remote/host"
)

const (
	// linePatience is how long a transfer over the operator's link may stand still.
	linePatience = 2 * time.Minute
	lineCause    = "the link or the host's disk may be hanging"
	// A transfer that has lost its connection gives up after reconnects attempts in a row that move no byte.
	reconnects     = 4
	reconnectPause = 10 * time.Second
)

// Source opens a snapshot at an offset.
type Source func(ctx context.Context, offset int64) (io.ReadCloser, error)

// OnHost is the Source for a file on a host. It crosses the operator's link compressed.
func OnHost(h host.Host, file string) Source {
	return func(ctx context.Context, offset int64) (io.ReadCloser, error) {
		ctx, cancel := context.WithCancel(ctx)
		r, w := io.Pipe()
		s := &stream{pipe: r, cancel: cancel}
		cmd := command("", "send", file, decimal(offset))
		cmd.Stdout = w
		s.running.Go(func() {
			defer context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })()
			_, err := h.Run(ctx, cmd)
			s.err = explain(err)
			w.CloseWithError(s.err) // nil means EOF
		})
		return s, nil
	}
}

// stream decompresses the output of a command.
type stream struct {
	pipe    *io.PipeReader
	cancel  context.CancelFunc
	running sync.WaitGroup
	err     error // of the command, once it has ended
	plain   io.ReadCloser
}

func (s *stream) Read(p []byte) (n int, err error) {
	if s.plain == nil {
		s.plain, err = decompressor(s.pipe)
	}
	if err == nil {
		n, err = s.plain.Read(p)
	}
	if err == nil {
		return n, nil
	}
	// A decompressor hides why its input has ended.
	if !errors.Is(err, io.EOF) {
		s.cancel()
	}
	s.running.Wait()
	if s.err != nil && !errors.Is(s.err, context.Canceled) {
		err = s.err
	}
	return n, err
}

func (s *stream) Close() error {
	s.cancel()
	s.running.Wait()
	if s.plain != nil {
		return s.plain.Close()
	}
	return nil
}

var zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}

func decompressor(r io.Reader) (io.ReadCloser, error) {
	buffered := bufio.NewReaderSize(r, 64<<10)
	if head, _ := buffered.Peek(len(zstdMagic)); !bytes.Equal(head, zstdMagic) { // gzip reports a short input
		plain, err := gzip.NewReader(buffered)
		if err != nil {
			return nil, err
		}
		return plain, nil
	}
	plain, err := zstd.NewReader(buffered, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	return plain.IOReadCloser(), nil
}

func compressor(w io.Writer, codec string) (io.WriteCloser, error) {
	if codec == "zstd" {
		return zstd.NewWriter(w, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	}
	return gzip.NewWriterLevel(w, gzip.DefaultCompression)
}

// advancing reports each read as progress.
type advancing struct {
	ctx context.Context
	io.Reader
}

func (a advancing) Read(p []byte) (int, error) {
	n, err := a.Reader.Read(p)
	if n > 0 {
		phase.Progressed(a.ctx)
	}
	return n, err
}

// pour copies a source from an offset to its end, under the phase's meter.
func pour(ctx context.Context, w io.Writer, from Source, offset, size int64) (int64, error) {
	r, err := from(ctx, offset)
	if err != nil {
		return 0, err
	}
	phase.Expect(ctx, size-offset)
	counted := phase.Count(ctx, r)
	defer counted.Close()
	n, err := io.Copy(w, advancing{ctx, counted})
	if err == nil && offset+n != size {
		err = fmt.Errorf("the snapshot has %d bytes, want %d", offset+n, size)
	}
	if err != nil {
		phase.Expect(ctx, offset-size) // the next attempt adds what is left
	}
	return n, err
}

// Disconnected reports whether a transfer has failed for lack of a connection, and not for its data.
func Disconnected(err error) bool {
	return errors.Is(err, host.ErrConnectionLost) || errors.As(err, new(*host.UnreachableError))
}

// reconnecting repeats an attempt that has lost its connection. reached returns how far the transfer has come.
func reconnecting(ctx context.Context, reached func() int64, attempt func() error) error {
	for idle := 0; ; {
		before := reached()
		err := attempt()
		idle++
		if reached() > before {
			idle = 0
		}
		if !Disconnected(err) || idle >= reconnects || !phase.Pause(ctx, reconnectPause) {
			return err
		}
	}
}

func tellResumed(ctx context.Context, what string, offset, size int64) {
	if offset > 0 {
		phase.Tell(ctx, fmt.Sprintf("%s: it continues at %s of %s", what, units.Bytes(offset), units.Bytes(size)))
	}
}

// Download writes a host's file of that size to w, from an offset on. The caller verifies it.
func Download(ctx context.Context, h host.Host, file string, offset, size int64, w io.Writer) error {
	what := h.Name() + " sends the snapshot to this machine"
	return reconnecting(ctx, func() int64 { return offset }, func() error {
		if offset == size {
			return nil
		}
		tellResumed(ctx, what, offset, size)
		return untilStall(ctx, linePatience, what, lineCause, func(ctx context.Context) error {
			n, err := pour(ctx, w, OnHost(h, file), offset, size)
			offset += n
			return err
		})
	})
}

// Upload sends a host what it lacks of a file.
func Upload(ctx context.Context, h host.Host, f File, from Source) error {
	what := "this machine sends the snapshot to " + h.Name()
	var reached int64
	return reconnecting(ctx, func() int64 { return reached }, func() error {
		return receive(ctx, h, f, func(ctx context.Context, offset int64, codec string) error {
			reached = offset
			tellResumed(ctx, what, offset, f.Size)
			return untilStall(ctx, linePatience, what, lineCause, func(ctx context.Context) error { return upload(ctx, h, f, from, offset, codec) })
		})
	})
}

func upload(ctx context.Context, h host.Host, f File, from Source, offset int64, codec string) error {
	r, w := io.Pipe()
	packed, err := compressor(w, codec)
	if err != nil {
		return err
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	failed := make(chan error, 1)
	go func() {
		_, err := pour(reading, packed, from, offset, f.Size)
		if err == nil {
			err = packed.Close()
		}
		failed <- err
		w.CloseWithError(err)
	}()
	cmd := command("", "receive", f.Path, decimal(offset), codec)
	cmd.Stdin, cmd.Stdout = r, io.Discard
	_, err = h.Run(ctx, cmd)
	select {
	case early := <-failed:
		if early != nil { // the host has only seen its input end
			return early
		}
	default:
		stop()
		r.Close()
		<-failed //nolint:errcheck // the two lines above cause it
	}
	return explain(err)
}
