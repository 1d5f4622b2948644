package sshhost

import (
	"bytes"
	"encoding/binary"
	"io"
	"os"
	"os/exec"
	"testing"

	"github.com/pkg/sftp"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sftpio"
)

// An etcd on the same disk waits for all unsynced data.
func TestLargeFileIsSyncedInParts(t *testing.T) {
	server := exec.CommandContext(t.Context(), "/usr/lib/openssh/sftp-server")
	in := must[io.WriteCloser](t)(server.StdinPipe())
	out := must[io.Reader](t)(server.StdoutPipe())
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	asked := &requests{WriteCloser: in}
	c := must[*sftp.Client](t)(sftp.NewClientPipe(out, asked, sftp.UseConcurrentWrites(true)))
	f := host.File{Path: t.TempDir() + "/binary", Content: bytes.Repeat([]byte("0123456789abcdef"), (2*sftpio.FlushEach+sftpio.FlushEach/2)/16)}
	if err := put(testContext(t), &sftpSession{FileServer: &sftpio.FileServer{Client: c}}, f); err != nil {
		t.Fatal(err)
	}
	if got := must[[]byte](t)(os.ReadFile(partName(f.Path))); !bytes.Equal(got, f.Content) {
		t.Errorf("%d bytes arrived, not the %d that were sent", len(got), len(f.Content))
	}
	if asked.written != len(f.Content) || asked.most > sftpio.FlushEach {
		t.Errorf("of %d bytes %d waited for the disk at a time, want at most %d", asked.written, asked.most, sftpio.FlushEach)
	}
	c.Close()
	_ = server.Wait()
}

// requests watches an SFTP client. It counts the bytes written, and the most between two fsyncs.
type requests struct {
	io.WriteCloser
	rest                   []byte
	written, waiting, most int
}

func (r *requests) Write(p []byte) (int, error) {
	r.rest = append(r.rest, p...)
	for len(r.rest) > 4 {
		n := 4 + int(binary.BigEndian.Uint32(r.rest))
		if len(r.rest) < n {
			break
		}
		const write, extended = 6, 200
		switch packet := r.rest[4:n]; packet[0] {
		case write: // type, ID, handle with its length, offset, data with its length
			handle := int(binary.BigEndian.Uint32(packet[5:]))
			size := int(binary.BigEndian.Uint32(packet[9+handle+8:]))
			r.written += size
			r.waiting += size
			r.most = max(r.most, r.waiting)
		case extended:
			if bytes.Contains(packet, []byte("fsync@openssh.com")) {
				r.waiting = 0
			}
		}
		r.rest = r.rest[n:]
	}
	return r.WriteCloser.Write(p)
}
