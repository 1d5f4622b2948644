package helm

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"helm.sh/helm/v4/pkg/chart/loader/archive"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/ignore"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// read loads the chart, once it knows that all of it is within the limit. Helm limits each archive
// alone, and a chart may have any number of them.
func (c Chart) read() (*chart.Chart, error) {
	u, packed := new(unpacked), c.Archive
	if packed == nil {
		info, err := os.Stat(c.Path)
		if err == nil && info.IsDir() {
			return u.loadDirectory(c.Path)
		}
		if packed, err = usertext.ManifestLimit.ReadFile(c.Path); err != nil {
			return nil, err
		}
	}
	if err := u.archive(bytes.NewReader(packed), 0); err != nil {
		return nil, err
	}
	if c.Archive == nil {
		return loader.LoadFile(c.Path) // it explains a file that is not an archive
	}
	return loader.LoadArchive(bytes.NewReader(packed))
}

// unpacked measures a chart with all its subcharts. Each measure alone misses something: headers are in no
// file, and the holes of a sparse file are in no stream.
type unpacked struct{ files, streams int64 }

func (u *unpacked) check() error {
	return usertext.UnpackedLimit.Check("the chart with its subcharts", max(u.files, u.streams))
}

// Write counts what an archive unpacks to.
func (u *unpacked) Write(p []byte) (int, error) {
	u.streams += int64(len(p))
	return len(p), u.check()
}

const (
	entrySize  = 512 // as in an archive, so that empty files count
	maxNesting = 32  // of archives; each costs memory while it is open
)

// archive measures a packed chart. It leaves all other faults to Helm.
func (u *unpacked) archive(packed io.Reader, depth int) error {
	if depth > maxNesting {
		return fmt.Errorf("its subcharts are nested more than %d deep", maxNesting)
	}
	unzipped, err := gzip.NewReader(packed)
	if err != nil {
		return u.check()
	}
	for entries := tar.NewReader(io.TeeReader(unzipped, u)); ; {
		head, err := entries.Next()
		if err != nil {
			return u.check()
		}
		_, name, _ := strings.Cut(strings.ReplaceAll(head.Name, `\`, "/"), "/")
		if err := u.file(path.Clean(name), head.Size, entries, depth); err != nil {
			return err
		}
	}
}

var (
	subchartFile = regexp.MustCompile(`^(charts/[^/]+/)*charts/[^/]+\.tgz$`)
	settingsFile = regexp.MustCompile(`^(charts/[^/]+/)*(Chart|values|requirements)\.(yaml|lock)$`)
	// textFile matches what Helm parses. Templates may embed any other file, byte for byte.
	textFile = regexp.MustCompile(`^(charts/[^/]+/)*((Chart|values|requirements)\.(yaml|lock)|values\.schema\.json|(templates|crds)/.*)$`)
)

// file measures one file of a chart, and what it unpacks to.
func (u *unpacked) file(name string, size int64, content io.Reader, depth int) error {
	u.files += entrySize + min(size, usertext.UnpackedLimit.Bytes())
	switch err := u.check(); {
	case err != nil:
		return err
	case subchartFile.MatchString(name):
		return u.archive(content, depth+1)
	case settingsFile.MatchString(name):
		if text, err := io.ReadAll(content); err == nil && bytes.Contains(text, []byte("&")) { // an alias needs an anchor
			if _, err := usertext.YAML(text); errors.Is(err, usertext.ErrTooLarge) {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

// loadDirectory is Helm's LoadDir within the limit, and for files in UTF-16 too.
func (u *unpacked) loadDirectory(dir string) (*chart.Chart, error) {
	text, err := usertext.ReadFile(filepath.Join(dir, ignore.HelmIgnore), usertext.Decode)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	rules, err := ignore.Parse(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ignore.HelmIgnore, err)
	}
	rules.AddDefaults()
	files, err := u.directory(dir, "", rules)
	if err != nil {
		return nil, err
	}
	return loader.LoadFiles(files)
}

// directory reads the files below one directory of a chart. Like Helm, it follows links.
func (u *unpacked) directory(root, below string, rules *ignore.Rules) (files []*archive.BufferedFile, err error) {
	entries, err := os.ReadDir(filepath.Join(root, below))
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		name, more := path.Join(below, e.Name()), make([]*archive.BufferedFile, 1)
		info, err := os.Stat(filepath.Join(root, name))
		switch {
		case err != nil:
		case rules.Ignore(name, info):
			continue
		case info.IsDir():
			if err = u.file(name+"/", 0, nil, 0); err == nil {
				more, err = u.directory(root, name, rules)
			}
		case !info.Mode().IsRegular():
			err = fmt.Errorf("%s is a pipe, a socket or a device; remove it, or list it in %s", name, ignore.HelmIgnore)
		default:
			more[0] = &archive.BufferedFile{Name: name, ModTime: info.ModTime()}
			more[0].Data, err = u.content(root, name)
		}
		if err != nil {
			return nil, err
		}
		files = append(files, more...)
	}
	return files, nil
}

// content reads a file of a directory. UTF-8 keeps its line ends, because charts restart pods when a
// template's sum changes.
func (u *unpacked) content(root, name string) ([]byte, error) {
	data, err := usertext.UnpackedLimit.ReadFile(filepath.Join(root, name))
	if err != nil {
		return nil, err
	}
	if textFile.MatchString(name) && (usertext.IsUTF16(data) || usertext.RefuseUnmarked(data) != nil) {
		if data, err = usertext.Decode(data); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	data = bytes.TrimPrefix(data, []byte("\ufeff"))
	return data, u.file(name, int64(len(data)), bytes.NewReader(data), 0)
}

// CheckValues returns Helm's error about a text of values, or nil.
func CheckValues(text []byte) error {
	_, err := loader.LoadValues(bytes.NewReader(text))
	return err
}
