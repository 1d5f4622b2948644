package download

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/ha-install/ha-install/provision/base/atomicfile"
	"github.com/ha-install/ha-install/templates/timing"
)

// File is a file with a known sum.
type File struct {
	URL, SHA256 string
	Size        int64             // 0 if unknown
	Transport   http.RoundTripper // optional; wraps Client.Transport with a registry's login
}

// File returns the path of the verified file, CACHE/sha256/SUM, and downloads it if needed.
// An interrupted download stays in CACHE/partial, and the next call resumes it.
// Goroutines and processes may share a cache. The caller must not change the file.
func (c *Client) File(ctx context.Context, f File) (string, error) {
	f.SHA256 = strings.ToLower(f.SHA256)
	switch {
	case c.cache == "":
		return "", errors.New("the download cache has no directory")
	case !isSum(f.SHA256):
		return "", newError(f.URL, fmt.Errorf("invalid sha256 %q: expected 64 hex digits", f.SHA256))
	case f.Size < 0 || f.Size > maxFile:
		return "", newError(f.URL, fmt.Errorf("invalid size: %d bytes", f.Size))
	}
	path := filepath.Join(c.cache, "sha256", f.SHA256)
	if hasSum(path, f.SHA256) {
		return path, nil
	}
	err := c.store(ctx, f, path)
	switch {
	case err == nil:
		return path, nil
	case ctx.Err() != nil:
		return "", ctx.Err()
	case errors.As(err, new(*Error)):
		return "", err
	}
	return "", fmt.Errorf("write to the download cache: %w", err)
}

// store downloads the file under its lock, and renames it to path once it is verified.
func (c *Client) store(ctx context.Context, f File, path string) (err error) {
	partial := filepath.Join(c.cache, "partial", f.SHA256)
	for _, file := range []string{path, partial} {
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			return err
		}
	}
	held, err := lock(ctx, partial+".lock")
	if err != nil {
		return err
	}
	defer held.Close()
	if hasSum(path, f.SHA256) { // the lock's previous holder downloaded it
		return nil
	}
	share := c.meter.begin(f.Size)
	defer func() { c.meter.end(share, err == nil) }()
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	out, err := os.OpenFile(partial, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	t := &transfer{client: c, file: f, out: out, hash: sha256.New(), share: share, total: f.Size}
	if err := t.run(ctx); err != nil {
		out.Close()
		if t.offset == 0 {
			os.Remove(partial)
		}
		return err
	}
	return atomicfile.Commit(out, path)
}

// lock waits for an exclusive lock, which ends when the file is closed or the process dies.
// The file stays: after a removal, two processes could lock two files of the same name.
func lock(ctx context.Context, path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return f, nil
		}
		if errors.Is(err, syscall.EWOULDBLOCK) {
			if err = timing.Sleep(ctx, 50*time.Millisecond); err == nil {
				continue
			}
		}
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
}

func hasSum(path, sum string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return err == nil && hex.EncodeToString(h.Sum(nil)) == sum
}
