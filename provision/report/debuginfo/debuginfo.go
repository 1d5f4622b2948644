// Package debuginfo collects what a maintainer needs to understand a host that misbehaves.
package debuginfo

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"embed"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

//go:embed *.sh
var scripts embed.FS

// collectScript prints a host's state. It opens no file that holds a key, a token or a login.
var collectScript = shell.Script(scripts, "debuginfo/collect.sh", nil)

const hostTimeout = time.Minute

// Collect returns a text for every host, by file name. For a host that does not answer, it is the error.
func Collect(ctx context.Context, s *session.Session) map[string][]byte {
	ctx, cancel := timing.WithTimeout(ctx, hostTimeout, timing.StepTrips)
	defer cancel()
	hosts, files := s.Cluster.Spec.Hosts, map[string][]byte{}
	texts := parallel.Map(hosts, func(ih inventory.Host) []byte {
		out, err := s.On(ih.Name).Query(ctx, "sh", "-c", collectScript, "ha-install-debug")
		if err != nil { // errors are content here
			return []byte(err.Error() + "\n")
		}
		return out
	})
	for i, ih := range hosts {
		files["hosts/"+ih.Name+".txt"] = texts[i]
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
