package ferry

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"fmt"
	"io"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// Revisions is backup.Revisions for a verified snapshot of about that size on its host. Only the keys and
// the revisions travel, compressed.
func Revisions(ctx context.Context, h host.Reader, file string, size int64) (map[string]int64, error) {
	var out []byte
	work := Work{What: h.Name() + " lists the backup's objects", Files: file, Bytes: size}
	err := work.Follow(ctx, h, func(ctx context.Context) (err error) {
		out, err = h.Query(ctx, "sh", "-c", inspectScript, "snapshot-inspect", file, "revisions")
		return explain(err)
	})
	if err != nil {
		return nil, err
	}
	revisions, err := parseRevisions(out)
	if err != nil {
		return nil, fmt.Errorf("%s: listing the objects in %s: %w", h.Name(), file, err)
	}
	return revisions, nil
}

// parseRevisions needs the last line, because the script's pipe hides a failure of its first program.
func parseRevisions(out []byte) (map[string]int64, error) {
	text, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(out)))
	if err != nil {
		return nil, err
	}
	revisions := map[string]int64{}
	lines := bufio.NewScanner(text)
	for lines.Scan() {
		if lines.Text() == "end" {
			return revisions, nil
		}
		var key string
		var revision int64
		if _, err := fmt.Sscanf(lines.Text(), "%d %x", &revision, &key); err != nil {
			return nil, fmt.Errorf("%.80q: %w", lines.Text(), err)
		}
		revisions[key] = revision
	}
	if err := lines.Err(); err != nil {
		return nil, err
	}
	return nil, io.ErrUnexpectedEOF
}
