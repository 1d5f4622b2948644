// Package debuginfo collects what a maintainer needs to understand a host that misbehaves.
package debuginfo

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	_ "embed"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/diagnose"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// Script prints a host's state. It opens no file that holds a key, a token or a login.
//
//go:embed collect.sh
var Script string

const hostTimeout = time.Minute

// Collect returns a text for every host, by file name. For a host that does not answer, it is the error.
func Collect(ctx context.Context, s *session.Session) map[string][]byte {
	ctx, cancel := timing.WithTimeout(ctx, hostTimeout, timing.StepTrips)
	defer cancel()
	var mu sync.Mutex
	files := map[string][]byte{}
	_ = s.Each(ctx, s.Cluster.Spec.Hosts, func(ctx context.Context, ih inventory.Host, h host.Host) error { // errors are content here
		out, err := h.Query(ctx, "sh", "-c", Script, "ha-install-debug")
		if err != nil {
			out = []byte(err.Error() + "\n")
		}
		mu.Lock()
		defer mu.Unlock()
		files["hosts/"+ih.Name+".txt"] = out
		return nil
	})
	for name, err := range s.Down() {
		files["hosts/"+name+".txt"] = []byte(err.Error() + "\n")
	}
	return files
}

// Archive packs the files as a .tar.gz, without anything that looks like a secret.
func Archive(dir string, files map[string][]byte) ([]byte, error) {
	var packed bytes.Buffer
	zipped := gzip.NewWriter(&packed)
	archive := tar.NewWriter(zipped)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text := diagnose.Redact(files[name])
		if err := archive.WriteHeader(&tar.Header{Name: dir + "/" + name, Mode: 0o600, Size: int64(len(text)), ModTime: time.Now()}); err != nil {
			return nil, err
		}
		if _, err := archive.Write(text); err != nil {
			return nil, err
		}
	}
	err := errors.Join(archive.Close(), zipped.Close())
	return packed.Bytes(), err
}
