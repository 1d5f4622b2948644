package download

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"
	"path"
	"strings"

	"github.com/ha-install/ha-install/provision/base/units"
)

// transfer fills a partial file until it has the right sum.
type transfer struct {
	client *Client
	file   File
	out    *os.File
	hash   hash.Hash // of out
	share  *share
	budget *budget

	offset    int64 // size of out
	total     int64 // 0 if unknown
	furthest  int64 // only bytes beyond it are new, or a server that always dies midway would be retried forever
	restarted bool  // after a wrong sum
}

func (t *transfer) sum() string { return hex.EncodeToString(t.hash.Sum(nil)) }

func (t *transfer) run(ctx context.Context) (err error) {
	if t.offset, err = io.Copy(t.hash, t.out); err != nil {
		return err
	}
	t.report(0)
	ctx, t.budget = withBudget(ctx, t.client.transport.patience)
	for t.sum() != t.file.SHA256 {
		var broken *brokenError
		if err := t.attempt(ctx); errors.As(err, &broken) {
			if !t.budget.wait(ctx, t.budget.backoff()) {
				return newError(t.file.URL, broken)
			}
		} else if err != nil {
			return err
		}
	}
	return nil
}

// attempt requests the rest of the file. It returns nil when the file is complete or must start again.
// It asks the original URL, because a redirect's target expires. The sum makes If-Range unnecessary.
func (t *transfer) attempt(ctx context.Context) error {
	header := http.Header{}
	if t.offset > 0 {
		header.Set("Range", fmt.Sprintf("bytes=%d-", t.offset))
	}
	resp, err := t.client.open(ctx, Request{URL: t.file.URL, Header: header, Transport: t.file.Transport})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch code := resp.StatusCode; {
	case code == http.StatusOK:
		if err := t.discard(); err != nil {
			return err
		}
	case t.offset == 0:
		return statusError(t.file.URL, resp)
	case code == http.StatusPartialContent && strings.HasPrefix(resp.Header.Get("Content-Range"), fmt.Sprintf("bytes %d-", t.offset)):
		t.client.meter.note(fmt.Sprintf("resuming %s at %s", path.Base(redact(t.file.URL)), units.Bytes(t.offset)))
	case code == http.StatusPartialContent, code == http.StatusBadRequest, code == http.StatusRequestedRangeNotSatisfiable:
		return t.discard()
	default:
		return statusError(t.file.URL, resp)
	}
	resumed := t.offset > 0
	err = t.receive(resp)
	if !errors.As(err, new(*Error)) {
		return err
	}
	if err := t.discard(); err != nil {
		return err
	}
	if resumed && !t.restarted { // the fault may be in the older part
		t.restarted, t.furthest = true, 0
		return nil
	}
	return err
}

// receive appends a body to the file. An *Error means that the content is wrong.
func (t *transfer) receive(resp *http.Response) error {
	limit := cmp.Or(t.file.Size, maxFile)
	if resp.ContentLength > limit-t.offset {
		return newError(t.file.URL, mismatchError{tooLarge(limit)})
	}
	if t.file.Size == 0 && resp.ContentLength > 0 {
		t.total = t.offset + resp.ContentLength
	}
	buf := make([]byte, 128<<10)
	for {
		n, end := resp.Body.Read(buf)
		if t.offset+int64(n) > limit {
			return newError(t.file.URL, mismatchError{tooLarge(limit)})
		}
		if _, err := t.out.Write(buf[:n]); err != nil {
			return err
		}
		t.hash.Write(buf[:n])
		if t.offset += int64(n); n > 0 && t.offset > t.furthest {
			t.furthest = t.offset
			t.budget.renew()
		}
		t.report(n)
		if end != nil {
			return t.verify(end)
		}
	}
}

// verify judges the file after a body has ended with the given error.
func (t *transfer) verify(end error) error {
	switch {
	case t.sum() == t.file.SHA256:
		return nil
	case end != io.EOF:
		return &brokenError{t.offset, end}
	case t.offset == 0:
		return newError(t.file.URL, errEmpty)
	case t.offset < t.file.Size:
		return newError(t.file.URL, mismatchError{fmt.Errorf("the server sent %d bytes, expected %d", t.offset, t.file.Size)})
	}
	return newError(t.file.URL, mismatchError{fmt.Errorf("the file is damaged or was changed: its %d bytes have sha256 %s, expected %s", t.offset, t.sum(), t.file.SHA256)})
}

func (t *transfer) discard() error {
	t.offset = 0
	t.hash.Reset()
	t.report(0)
	return t.out.Truncate(0)
}

func (t *transfer) report(received int) {
	t.client.meter.advance(t.share, share{t.offset, t.total}, received)
}
