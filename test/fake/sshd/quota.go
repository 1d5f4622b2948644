package sshd

import (
	"io"
	"os"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/pkg/sftp"
)

// quota serves real files with a limit on the bytes written. Deleting frees nothing. It can
// also silently corrupt writes.
type quota struct {
	left  atomic.Int64
	hangs chan struct{} // writes over the limit block until it closes; nil: they fail
	rots  bool
	loses atomic.Bool // see Options.LosesAFile

	objects bool // see Options.ObjectStorage
}

func (q *quota) handlers() sftp.Handlers {
	return sftp.Handlers{FileGet: q, FilePut: q, FileCmd: q, FileList: q}
}

// Fileread implements sftp.FileReader.
func (q *quota) Fileread(r *sftp.Request) (io.ReaderAt, error) { return os.Open(r.Filepath) }

// Filewrite implements sftp.FileWriter.
func (q *quota) Filewrite(r *sftp.Request) (io.WriterAt, error) {
	flags := os.O_WRONLY | os.O_CREATE
	if r.Pflags().Excl {
		flags |= os.O_EXCL
	}
	f, err := os.OpenFile(r.Filepath, flags, 0o600)
	if err != nil {
		return nil, err
	}
	return &limited{f, q}, nil
}

type limited struct {
	*os.File
	q *quota
}

func (l *limited) WriteAt(p []byte, off int64) (int, error) {
	if l.q.left.Add(-int64(len(p))) < 0 {
		if l.q.hangs != nil {
			<-l.q.hangs
		}
		return 0, syscall.ENOSPC
	}
	if l.q.rots {
		p = slices.Clone(p)
		p[len(p)/2] ^= 1
	}
	return l.File.WriteAt(p, off)
}

// Filecmd implements sftp.FileCmder.
func (q *quota) Filecmd(r *sftp.Request) error {
	if q.objects && refusedByObjectStorage(r) {
		return sftp.ErrSSHFxPermissionDenied
	}
	switch r.Method {
	case "Setstat":
		return os.Chmod(r.Filepath, r.Attributes().FileMode().Perm())
	case "Rename":
		if q.loses.Swap(false) {
			_ = os.Remove(r.Filepath) // the rename reports a missing file
		}
		return os.Rename(r.Filepath, r.Target)
	case "Mkdir":
		return os.Mkdir(r.Filepath, 0o700)
	case "Rmdir", "Remove":
		return os.Remove(r.Filepath)
	}
	return sftp.ErrSSHFxOpUnsupported
}

func refusedByObjectStorage(r *sftp.Request) bool {
	if r.Method != "Rename" {
		return r.Method == "Setstat"
	}
	from, err := os.Stat(r.Filepath)
	_, missing := os.Stat(r.Target)
	return err == nil && from.IsDir() || missing == nil
}

// Filelist implements sftp.FileLister.
func (q *quota) Filelist(r *sftp.Request) (sftp.ListerAt, error) {
	if r.Method == "Stat" {
		info, err := os.Stat(r.Filepath)
		return listing{info}, err
	}
	entries, err := os.ReadDir(r.Filepath)
	var all listing
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return nil, err
		}
		all = append(all, info)
	}
	return all, err
}

type listing []os.FileInfo

func (l listing) ListAt(into []os.FileInfo, from int64) (int, error) {
	if from >= int64(len(l)) {
		return 0, io.EOF
	}
	n := copy(into, l[from:])
	if n < len(into) {
		return n, io.EOF
	}
	return n, nil
}
