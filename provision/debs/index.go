package debs

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ulikunitz/xz"
)

// Fetcher downloads from an archive or its mirror.
type Fetcher interface {
	Bytes(ctx context.Context, url string) ([]byte, error)
	// File returns a local file, whose sum and size it has verified.
	File(ctx context.Context, url, sha256 string, size int64) (path string, err error)
}

// Options say how Open downloads and what it trusts.
type Options struct {
	Fetcher        Fetcher
	Keys           openpgp.EntityList // nil: the embedded keys of the distribution's archive
	SkipSignatures bool               // sums, codename and expiry are still checked
}

// Index holds the newest version of each package of a distribution.
type Index struct {
	name     string // "debian 12 (amd64)"
	packages map[string]entry
}

type entry struct {
	*Control
	archive, signer string
}

// Open downloads and verifies the indexes of a distribution's suites.
func Open(ctx context.Context, d Distribution, arch string, o Options) (*Index, error) {
	if o.Keys == nil {
		var err error
		if o.Keys, err = d.keys(); err != nil {
			return nil, fmt.Errorf("reading the archive keys of %s: %w", d.Name, err)
		}
	}
	x := &Index{name: fmt.Sprintf("%s (%s)", d.Name, arch), packages: map[string]entry{}}
	for _, s := range d.Suites(arch) {
		text, err := o.Fetcher.Bytes(ctx, s.file("InRelease"))
		if err != nil {
			return nil, err
		}
		r, err := readRelease(text, s.Name, o, time.Now())
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.file("InRelease"), err)
		}
		controls, err := fetchIndex(ctx, o.Fetcher, s, r, "main/binary-"+arch+"/Packages")
		if err != nil {
			return nil, err
		}
		x.add(controls, s.URL, r.signer)
	}
	return x, nil
}

func (x *Index) add(controls []*Control, archive, signer string) {
	for _, c := range controls {
		if old, ok := x.packages[c.Name]; !ok || c.NewerThan(old.Control) {
			x.packages[c.Name] = entry{c, archive, signer}
		}
	}
}

// fetchIndex prefers gzip, which unpacks several times faster. A mirror may carry only xz.
func fetchIndex(ctx context.Context, f Fetcher, s Suite, r release, name string) ([]*Control, error) {
	var first error
	for _, format := range []string{".gz", ".xz"} {
		sum, size, ok := r.lookUp(name + format)
		if !ok {
			continue
		}
		if size == 0 {
			return nil, nil
		}
		file, err := f.File(ctx, s.file(name+format), sum, size)
		if err != nil {
			first = cmp.Or(first, err)
			continue
		}
		controls, err := readIndex(file, format)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.file(name+format), err)
		}
		return controls, nil
	}
	return nil, cmp.Or(first, fmt.Errorf("%s lists no %s.gz or .xz\nwhy: the archive does not carry this architecture", s.file("InRelease"), name))
}

func readIndex(file, format string) ([]*Control, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var text io.Reader
	if format == ".gz" {
		text, err = gzip.NewReader(f)
	} else {
		text, err = xz.NewReader(bufio.NewReader(f))
	}
	if err != nil {
		return nil, err
	}
	return ReadControls(text)
}
