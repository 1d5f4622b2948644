package copies

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"path"
	"time"
)

// plainFiles is a backend's access to single files, in which the log of changes is kept.
type plainFiles interface {
	sizes(ctx context.Context, dir string) (map[string]int64, error)
	below(ctx context.Context, dir string, subdirectories []string) (map[string]int64, error)
	put(ctx context.Context, file string, data []byte) error
	delete(ctx context.Context, file string) error
}

// maxPlainBytes bounds the memory for one file.
const maxPlainBytes = 1 << 30

// slowestUpload is the rate, in bytes a second, below which an upload from memory counts as unanswered.
const slowestUpload = 16 << 10

// ListSizes returns the files and directories in dir with their sizes, or none if dir is missing.
func (p *Place) ListSizes(ctx context.Context, dir string) (map[string]int64, error) {
	sizes, err := p.sizes(ctx, dir)
	if err != nil {
		return nil, p.failed("list "+dir, err)
	}
	return sizes, nil
}

func (p *Place) sizes(ctx context.Context, dir string) (sizes map[string]int64, err error) {
	err = p.line.promptly(ctx, 0, func(ctx context.Context) (err error) {
		sizes, err = p.files.sizes(ctx, dir)
		return err
	})
	return sizes, err
}

// ReadFile downloads a file into memory.
func (p *Place) ReadFile(ctx context.Context, file string) ([]byte, error) {
	data, err := p.readAtMost(ctx, file, maxPlainBytes)
	if err != nil {
		return nil, p.failed("read "+file, err)
	}
	return data, nil
}

func (p *Place) readAtMost(ctx context.Context, file string, limit int64) (data []byte, err error) {
	err = p.line.promptly(ctx, 0, func(ctx context.Context) error {
		r, err := p.files.open(ctx, file)
		if err != nil {
			return err
		}
		defer r.Close()
		data, err = io.ReadAll(io.LimitReader(p.line.reader(ctx, r), limit))
		return err
	})
	return data, err
}

// WriteFile creates a file atomically, as private as a backup. It may keep an existing file of that name and size.
func (p *Place) WriteFile(ctx context.Context, file string, data []byte) error {
	sending := time.Duration(len(data)/slowestUpload) * time.Second
	err := p.line.promptly(ctx, sending, func(ctx context.Context) error { return p.files.put(ctx, file, data) })
	if err != nil {
		return p.failed("send "+file, err)
	}
	return nil
}

// RemoveFile deletes a file, if it exists.
func (p *Place) RemoveFile(ctx context.Context, file string) error {
	err := p.line.promptly(ctx, 0, func(ctx context.Context) error { return p.files.delete(ctx, file) })
	if err != nil {
		return p.failed("remove "+file, err)
	}
	return nil
}

// Probe writes, reads and lists a small file among a cluster's copies, to prove that all three work. It then deletes
// the file if it may: keys that cannot delete are a defense against ransomware, and lose no backup.
func (p *Place) Probe(ctx context.Context, cluster string) error {
	text := []byte(rand.Text())
	// The directory is not the cluster's own, because an SFTP server loses an empty one with its last file.
	file := path.Join(cluster, ".probe-"+string(text), "probe")
	if err := p.WriteFile(ctx, file, text); err != nil {
		return err
	}
	err := p.readProbe(ctx, file, text)
	if !errors.Is(err, errSilent) {
		_ = p.RemoveFile(ctx, file) // status warns once a pruning fails
	}
	return err
}

func (p *Place) readProbe(ctx context.Context, file string, want []byte) error {
	got, err := p.ReadFile(ctx, file)
	if err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		return p.failed("read "+file, errors.New("it differs from what was written"))
	}
	sizes, err := p.ListSizes(ctx, path.Dir(file))
	if err == nil && sizes[path.Base(file)] != int64(len(want)) {
		return p.failed("list "+path.Dir(file), errors.New("the listing lacks a file that was just written"))
	}
	return err
}
