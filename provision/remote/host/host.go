package host

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"net"
	"time"
)

// Reader inspects a host without changing it. A plan gets only this.
type Reader interface {
	// Name is the host's name in the inventory.
	Name() string
	// Query runs a command that changes nothing, as root, and returns its
	// standard output. A non-zero exit is a *RunError.
	Query(ctx context.Context, argv ...string) ([]byte, error)
	// ReadFile returns a file's bytes, read as root; a missing file is fs.ErrNotExist.
	ReadFile(ctx context.Context, path string) ([]byte, error)
	// Stat describes the paths in one round trip; a missing path has no entry.
	// Sum is filled for regular files only.
	Stat(ctx context.Context, paths ...string) (map[string]FileInfo, error)
	// DialContext opens a TCP connection from the host (direct-tcpip).
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// Writer changes a host.
type Writer interface {
	// Run runs a command as root and returns its standard output. A non-zero
	// exit is a *RunError.
	Run(ctx context.Context, cmd Command) ([]byte, error)
	// Upload installs the file atomically (temporary name, checksum, fsync, rename) and
	// creates missing directories 0755. It returns false if content and mode already match.
	Upload(ctx context.Context, f File) (changed bool, err error)
	// MoveAside renames path to "<path>.ha-install-<UTC time>" and returns the
	// new name; a missing path is no error and returns "".
	MoveAside(ctx context.Context, path string) (string, error)
	// Step runs a long command as a transient systemd unit that outlives the
	// connection, and waits for it. See Step.
	Step(ctx context.Context, s Step) (StepResult, error)
}

// Host is one machine.
type Host interface {
	Reader
	Writer
	Locker
	io.Closer
}

// Command is an argv to run as root; nothing in it is interpreted by a shell.
type Command struct {
	Argv  []string
	Stdin io.Reader // secrets travel here, never in Argv
	// Stdout streams the command's output, for example to talk to it through Stdin. If it is
	// nil, Run returns the output.
	Stdout io.Writer
	Env    map[string]string // set by env(1)
}

// File is what a path on a host should hold. Exactly one of Content and Open
// is set; with Open, Sum and Size are required, so that an equal file is never sent.
type File struct {
	Path    string      // clean and absolute
	Mode    fs.FileMode // must be given
	Content []byte
	Open    func() (io.ReadCloser, error)
	Sum     string // SHA-256, lower-case hex
	Size    int64
	// Secret keeps the content out of diffs, logs and errors.
	Secret bool
}

// IsSecret also finds a private key, in PEM or in a kubeconfig, that a caller has copied without marking it.
func (f File) IsSecret() bool {
	return f.Secret || bytes.Contains(f.Content, []byte("PRIVATE KEY-----")) || bytes.Contains(f.Content, []byte("client-key-data:"))
}

// FileInfo describes a path on a host.
type FileInfo struct {
	Mode  fs.FileMode
	Size  int64
	MTime time.Time
	Sum   string // SHA-256, lower-case hex; regular files only
}

// Step is a command that must finish even if the connection breaks. It runs as the
// transient unit "ha-install-<ID>.service". The host keeps its output and exit code under
// /var/lib/ha-install/steps/<ID>/. A second call with the same ID attaches to the running
// step, or returns its stored result. A reboot in between gives a *RebootError.
type Step struct {
	ID     string // unique per attempt: "join-cp-2-1"
	Argv   []string
	Env    map[string]string
	Output func(line string) // live lines, may be nil
}

// StepResult is how a step ended.
type StepResult struct {
	Output   []byte // standard output and error, interleaved
	Code     int
	Began    time.Time
	Ended    time.Time
	Attached bool // an earlier run of the same ID was picked up
}

// UploadAll uploads files in as few round trips as the host can.
func UploadAll(ctx context.Context, w Writer, files []File) (changed []string, err error) {
	if b, ok := w.(interface {
		UploadAll(context.Context, []File) ([]string, error)
	}); ok {
		return b.UploadAll(ctx, files)
	}
	for _, f := range files {
		did, err := w.Upload(ctx, f)
		if err != nil {
			return changed, err
		}
		if did {
			changed = append(changed, f.Path)
		}
	}
	return changed, nil
}
