package usertext

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"
)

// Limit is the size limit of one kind of file that users name. The manual's table lists them.
type Limit struct {
	kind string
	mib  int64
}

// The limits are far above any real file of their kind, and far below what exhausts memory.
var (
	InventoryLimit = Limit{"an inventory", 1}
	KeyLimit       = Limit{"a file of keys, certificates or credentials", 4}
	ValuesLimit    = Limit{"a chart's values", 4}
	HostListLimit  = Limit{"a list of hosts", 16}
	ManifestLimit  = Limit{"a manifest or chart", 32}
	ConfigLimit    = Limit{"a configuration file", 32}
	PlanLimit      = Limit{"a saved plan", 64}
)

// Bytes returns the largest allowed size.
func (l Limit) Bytes() int64 { return l.mib << 20 }

// ErrTooLarge matches the error about a file beyond its Limit.
var ErrTooLarge = errors.New("too large")

// Check returns an error that names the file if size is beyond the limit.
func (l Limit) Check(name string, size int64) error {
	if size <= l.Bytes() {
		return nil
	}
	return fmt.Errorf("%s is %w: the limit for %s is %d MiB; check that it is the right file", name, ErrTooLarge, l.kind, l.mib)
}

// Read reads a stream, and stops at the first byte beyond the limit.
func (l Limit) Read(name string, r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, l.Bytes()+1))
	if err == nil {
		err = l.Check(name, int64(len(data)))
	}
	if err != nil {
		return nil, err
	}
	return data, nil
}

// ReadFile is os.ReadFile within the limit. It also reads pipes and devices, such as the shell's
// <(command) and /dev/null. Every error names the file.
func (l Limit) ReadFile(name string) ([]byte, error) {
	info, err := os.Stat(name)
	open := os.Open
	switch {
	case err != nil: // open reports it
	case info.IsDir():
		return nil, fmt.Errorf("%s is a directory; want a file", name)
	case info.Mode()&fs.ModeNamedPipe != 0:
		open = openPipe
	case info.Size() > l.Bytes():
		return nil, l.Check(name, info.Size())
	}
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	return l.Read(name, f)
}

// writerPatience is how long a named pipe may lack a writer. A script starts both ends at about
// the same time. Once the pipe is open, the writer may take as long as it needs.
const writerPatience = 3 * time.Second

// openPipe opens a named pipe. Without a writer, os.Open would wait forever.
func openPipe(name string) (*os.File, error) {
	type result struct {
		file *os.File
		err  error
	}
	opened, late := make(chan result), make(chan struct{})
	go func() {
		f, err := os.Open(name)
		select {
		case opened <- result{f, err}:
		case <-late:
			_ = f.Close() // nobody wants it any more
		}
	}()
	select {
	case r := <-opened:
		return r.file, r.err
	case <-time.After(writerPatience):
	}
	close(late)
	if w, err := os.OpenFile(name, os.O_WRONLY|syscall.O_NONBLOCK, 0); err == nil { // ends the waiting open
		_ = w.Close()
	}
	return nil, fmt.Errorf("%s is a pipe that no program writes to; start its writer, or name a file", name)
}

// OpenRegular opens a file that may have any size, such as a bundle or a snapshot. Their readers
// seek, so a pipe or a device would only make them hang.
func OpenRegular(name string) (*os.File, error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is a directory, a pipe or a device; want a regular file", name)
	}
	return os.Open(name)
}
