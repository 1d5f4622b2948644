// Package rpms finds packages of dnf's repositories and their dependencies without dnf. The
// distribution's key signs repomd.xml, which has the sum of the index, which has the sum of each package.
package rpms

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"

	"github.com/klauspost/compress/zstd"
	version "github.com/knqyf263/go-rpm-version"
	"github.com/ulikunitz/xz"

	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/download"
	"github.com/ha-install/ha-install/provision/software/signature"
)

// Index holds the newest version of each package of a distribution.
type Index struct {
	name      string // "rocky 9 (amd64)"
	packages  map[string]*entry
	providers map[string][]*entry // by capability or file
}

// file is where repodata says that a file is, and what it holds.
type file struct {
	Checksum struct {
		Type  string `xml:"type,attr"`
		Value string `xml:",chardata"`
	} `xml:"checksum"`
	Location struct {
		Href string `xml:"href,attr"`
	} `xml:"location"`
}

var validSum = regexp.MustCompile(`^[0-9a-f]{64}$`)

func (f file) valid() bool {
	return f.Checksum.Type == "sha256" && validSum.MatchString(f.Checksum.Value) && fs.ValidPath(f.Location.Href)
}

type capability struct {
	Name string `xml:"name,attr"`
}

// entry is a package in primary.xml.
type entry struct {
	file
	Name    string `xml:"name"`
	Arch    string `xml:"arch"`
	Version struct {
		Epoch   string `xml:"epoch,attr"`
		Version string `xml:"ver,attr"`
		Release string `xml:"rel,attr"`
	} `xml:"version"`
	Size struct {
		Bytes int64 `xml:"package,attr"`
	} `xml:"size"`
	Provides []capability `xml:"format>provides>entry"`
	Requires []capability `xml:"format>requires>entry"`
	Files    []string     `xml:"format>file"`

	repository, signer string
}

func (e *entry) version() string {
	return strings.TrimPrefix(e.Version.Epoch+":", "0:") + e.Version.Version + "-" + e.Version.Release
}

// Older reports whether version a comes before b. Each is [EPOCH:]VERSION-RELEASE.
func Older(a, b string) bool {
	first := version.NewVersion(a)
	return first.LessThan(version.NewVersion(b))
}

// Open downloads and verifies the indexes of a distribution's repositories.
func Open(ctx context.Context, d *distribution.Distribution, arch string, o distribution.Options) (*Index, error) {
	x := &Index{name: fmt.Sprintf("%s (%s)", d.Name, arch), packages: map[string]*entry{}, providers: map[string][]*entry{}}
	for _, r := range d.Repositories(arch) {
		primary, signer, err := fetchPrimary(ctx, r.URL, o)
		if download.IsOutOfStep(err) || errors.Is(err, distribution.ErrSignature) { // it may have changed between the requests
			primary, signer, err = fetchPrimary(ctx, r.URL, o)
		}
		if err != nil {
			return nil, err
		}
		err = readPrimary(primary, func(e *entry) {
			e.repository, e.signer = r.URL, signer
			// A module's packages count only on hosts that have enabled its stream.
			usable := (e.Arch == distribution.Machine(arch) || e.Arch == "noarch") && !strings.Contains(e.Version.Release, ".module")
			if old := x.packages[e.Name]; usable && (old == nil || Older(old.version(), e.version())) {
				x.packages[e.Name] = e
			}
		})
		if err != nil {
			return nil, fmt.Errorf("the index of %s: %w", r.URL, err)
		}
	}
	for _, e := range x.packages {
		for _, c := range e.Provides {
			x.providers[c.Name] = append(x.providers[c.Name], e)
		}
		for _, name := range e.Files {
			x.providers[name] = append(x.providers[name], e)
		}
	}
	return x, nil
}

// compressed is a local file whose format its original name tells.
type compressed struct{ path, extension string }

func fetchPrimary(ctx context.Context, repository string, o distribution.Options) (primary compressed, signer string, err error) {
	url := repository + "/repodata/repomd.xml"
	text, err := o.Fetcher.Bytes(ctx, url)
	if err != nil {
		return primary, "", err
	}
	if !o.SkipSignatures {
		armored, err := o.Fetcher.Bytes(ctx, url+".asc")
		if download.IsNotFound(err) {
			return primary, "", fmt.Errorf("%s: %w: %w", url, distribution.ErrSignature, distribution.ErrUnsigned)
		}
		if err != nil {
			return primary, "", err
		}
		if signer, err = signature.Detached(o.Keys, text, armored); err != nil {
			return primary, "", fmt.Errorf("%s: %w: %w", url, distribution.ErrSignature, err)
		}
	}
	var repomd struct {
		Data []struct {
			file
			Type string `xml:"type,attr"`
			Size int64  `xml:"size"`
		} `xml:"data"`
	}
	if err := xml.NewDecoder(bytes.NewReader(text)).Decode(&repomd); err != nil {
		return primary, "", fmt.Errorf("%s: %w", url, err)
	}
	for _, data := range repomd.Data {
		if data.Type == "primary" && data.valid() {
			local, err := o.Fetcher.File(ctx, repository+"/"+data.Location.Href, data.Checksum.Value, data.Size)
			return compressed{local, path.Ext(data.Location.Href)}, signer, err
		}
	}
	return primary, "", fmt.Errorf("%s lists no index with a SHA-256 sum\nwhy: the server sent another file; check the mirror", url)
}

// readPrimary decodes one package at a time, because an index has up to 200 MB.
func readPrimary(primary compressed, found func(*entry)) error {
	f, err := os.Open(primary.path)
	if err != nil {
		return err
	}
	defer f.Close()
	var text io.Reader = f
	switch primary.extension {
	case ".gz":
		text, err = gzip.NewReader(f)
	case ".xz":
		text, err = xz.NewReader(f)
	case ".zst":
		text, err = zstd.NewReader(f, zstd.WithDecoderConcurrency(1)) // starts no goroutine, so it needs no Close
	}
	for d := xml.NewDecoder(text); err == nil; {
		var token xml.Token
		token, err = d.Token()
		if start, ok := token.(xml.StartElement); ok && start.Name.Local == "package" {
			e := &entry{}
			if err = d.DecodeElement(e, &start); err == nil {
				found(e)
			}
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
