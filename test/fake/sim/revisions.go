package sim

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ha-install/ha-install/provision/backup"
)

// listRevisions is what the inspection of a snapshot prints for the argument "revisions".
func (h *Host) listRevisions(snapshot []byte) ([]byte, error) {
	file := filepath.Join(h.w.t.TempDir(), "db")
	if err := os.WriteFile(file, snapshot, 0o600); err != nil {
		return nil, err
	}
	revisions, err := backup.Revisions(context.Background(), file)
	if err != nil {
		return nil, err
	}
	var list []byte
	for key, revision := range revisions {
		list = fmt.Appendf(list, "%d %x\n", revision, key)
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write(append(list, "end\n"...))
	err = errors.Join(err, w.Close())
	return append(base64.StdEncoding.AppendEncode(nil, packed.Bytes()), '\n'), err
}
