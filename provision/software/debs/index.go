// Package debs finds Debian's and Ubuntu's packages and their dependencies without apt.
// The archive's key signs InRelease, which has the sum of the index, which has the sum of
// each package.
package debs

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"time"

	"github.com/ulikunitz/xz"

	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/download"
)

// Index holds the newest version of each package of a distribution.
type Index struct {
	name     string // "debian 12 (amd64)"
	bareHost []string
	packages map[string]entry
}

type entry struct {
	*Control
	archive, signer string
}

// Open downloads and verifies the indexes of a distribution's suites.
func Open(ctx context.Context, d *distribution.Distribution, arch string, o distribution.Options) (*Index, error) {
	x, err := open(ctx, d, d.Repositories(arch), arch, o)
	if former := d.FormerRepositories(arch); former != nil && (download.IsNotFound(err) || errors.Is(err, errNoArchitecture)) {
		if x, err := open(ctx, d, former, arch, o); err == nil {
			return x, nil
		}
	}
	return x, err
}

var errNoArchitecture = errors.New("the archive does not carry this architecture")

func open(ctx context.Context, d *distribution.Distribution, suites []distribution.Repository, arch string, o distribution.Options) (*Index, error) {
	x := &Index{name: fmt.Sprintf("%s (%s)", d.Name, arch), bareHost: d.Family.BareHost, packages: map[string]entry{}}
	for _, s := range suites {
		err := x.load(ctx, s, arch, o)
		if download.IsOutOfStep(err) { // the archive may have changed between the two requests
			err = x.load(ctx, s, arch, o)
		}
		if err != nil {
			return nil, err
		}
	}
	return x, nil
}

func (x *Index) load(ctx context.Context, s distribution.Repository, arch string, o distribution.Options) error {
	text, err := o.Fetcher.Bytes(ctx, suiteFile(s, "InRelease"))
	if err != nil {
		return err
	}
	r, err := readRelease(text, s.Suite, o, time.Now())
	if err != nil {
		return fmt.Errorf("%s: %w", suiteFile(s, "InRelease"), err)
	}
	controls, err := fetchIndex(ctx, o.Fetcher, s, r, "main/binary-"+arch+"/Packages")
	x.add(controls, s.URL, r.signer)
	return err
}

// fetchListed asks for a file by its sum first, which stays valid while the archive changes.
// A mirror may have only the name.
func fetchListed(ctx context.Context, f distribution.Fetcher, s distribution.Repository, r release, name, sum string, size int64) (string, error) {
	if r.byHash {
		if file, err := f.File(ctx, suiteFile(s, path.Dir(name)+"/by-hash/SHA256/"+sum), sum, size); err == nil {
			return file, nil
		}
	}
	return f.File(ctx, suiteFile(s, name), sum, size)
}

func (x *Index) add(controls []*Control, archive, signer string) {
	for _, c := range controls {
		if old, ok := x.packages[c.Name]; !ok || c.NewerThan(old.Control) {
			x.packages[c.Name] = entry{c, archive, signer}
		}
	}
}

// fetchIndex prefers gzip, which unpacks several times faster. A mirror may carry only xz.
func fetchIndex(ctx context.Context, f distribution.Fetcher, s distribution.Repository, r release, name string) ([]*Control, error) {
	var first error
	for _, format := range []string{".gz", ".xz"} {
		sum, size, ok := r.lookUp(name + format)
		if !ok {
			continue
		}
		if size == 0 {
			return nil, nil
		}
		file, err := fetchListed(ctx, f, s, r, name+format, sum, size)
		if err != nil {
			first = cmp.Or(first, err)
			continue
		}
		controls, err := readIndex(file, format)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", suiteFile(s, name+format), err)
		}
		return controls, nil
	}
	return nil, cmp.Or(first, fmt.Errorf("%s lists no %s.gz or .xz\nwhy: %w", suiteFile(s, "InRelease"), name, errNoArchitecture))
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

func suiteFile(s distribution.Repository, name string) string {
	return s.URL + "/dists/" + s.Suite + "/" + name
}
