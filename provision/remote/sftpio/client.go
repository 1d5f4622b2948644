package sftpio

import (
	"io"
	"time"

	"github.com/pkg/sftp"
)

// FileServer is an SFTP client that detects a hung server.
type FileServer struct {
	*sftp.Client
	watchdog *watchdog
	end      func()
}

// NewFileServer starts a client on an SFTP server's output and input. It calls abort,
// which must close the connection, when a request stays unanswered for patience.
func NewFileServer(r io.Reader, w io.WriteCloser, patience time.Duration, abort func(error)) (*FileServer, error) {
	o := newWatchdog(patience, abort)
	c, err := sftp.NewClientPipe(replyReader{r, o}, requestWriter{w, o}, sftp.UseConcurrentWrites(true), sftp.MaxConcurrentRequestsPerFile(sftpInFlight))
	if err != nil {
		return nil, err
	}
	return &FileServer{Client: c, watchdog: o, end: func() {}}, nil
}

// sftpInFlight is the number of concurrent 32 KiB requests: enough for 40 MB/s at a round
// trip of 100 ms.
const sftpInFlight = 128

// FlushEach limits a file's unsynced bytes on the host, because other writers wait for
// them. On a 30 MB/s disk, 240 MB of binaries would block etcd's WAL for 8 s.
const FlushEach = 16 << 20

// WithClose returns a handle on the same client whose Close calls end.
func (f *FileServer) WithClose(end func()) *FileServer {
	return &FileServer{Client: f.Client, watchdog: f.watchdog, end: end}
}

// Fill copies src to dst with concurrent requests, and syncs each full chunk. The caller
// must sync the last chunk to make it durable.
func (f *FileServer) Fill(dst *sftp.File, src io.Reader) error {
	_, flushes := f.HasExtension("fsync@openssh.com")
	for {
		n, err := dst.ReadFromWithConcurrency(io.LimitReader(src, FlushEach), sftpInFlight)
		if err != nil || n < FlushEach {
			return err
		}
		if flushes {
			if err := dst.Sync(); err != nil {
				return err
			}
		}
	}
}

// ReadAhead reads a file with concurrent requests, to avoid a round trip every 32 KiB.
func (f *FileServer) ReadAhead(name string) (io.ReadCloser, error) {
	file, err := f.Open(name)
	if err != nil {
		return nil, err
	}
	r, w := io.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, err := file.WriteTo(w)
		w.CloseWithError(err)
	}()
	return &readAhead{PipeReader: r, file: file, ended: ended}, nil
}

// Explain adds the cause to an error of this client if the server had stopped answering.
func (f *FileServer) Explain(err error) error { return f.watchdog.explain(err) }

// Close calls the function given to WithClose, if any. It does not close the shared client.
func (f *FileServer) Close() error {
	f.end()
	return nil
}

type readAhead struct {
	*io.PipeReader
	file  *sftp.File
	ended chan struct{}
}

func (r *readAhead) Close() error {
	r.PipeReader.Close()
	<-r.ended // the copy stops at its next write, or with the connection
	return r.file.Close()
}
