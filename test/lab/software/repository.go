package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/distro"
)

// publishPackages publishes an archive for each distribution, or for this machine's.
func (w *workshop) publishPackages(ctx context.Context, own *apt, distributions []string) ([]*distribution.Distribution, error) {
	if len(distributions) == 0 {
		codename, err := distro.Own()
		if err != nil {
			return nil, err
		}
		distributions = []string{codename}
	}
	var all []*distribution.Distribution
	for _, name := range distributions {
		a, err := w.aptOf(ctx, own, name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		d, err := w.publishArchive(ctx, a)
		if err != nil {
			return nil, fmt.Errorf("packages of %s: %w\nfor other package sources, pass -distribution ./FILE", name, err)
		}
		all = append(all, d)
	}
	return all, nil
}

var poolFile = regexp.MustCompile(`(?ms)^Package: (\S+)$.*?^Filename: (\S+)$`)

// publishArchive lists all that a host will have, but holds only the files that apt says a bare
// host lacks. So a fetch fails if ha-install's resolver wants others.
func (w *workshop) publishArchive(ctx context.Context, a *apt) (d *distribution.Distribution, err error) {
	name, err := a.release(ctx)
	if err != nil {
		return d, err
	}
	if d, err = distribution.Parse(name); err != nil {
		return d, err
	}
	missing, err := a.packages(ctx, true, slices.Concat(d.Family.NodePackages, d.Family.BalancerPackages, []string{lab.NamedPackage}))
	if err != nil {
		return d, err
	}
	show, files := []string{"show"}, map[string]string{}
	for _, p := range slices.Concat(a.bare, missing) {
		show, files[p.name] = append(show, p.name+"="+p.version), p.file
	}
	index, err := a.query(ctx, "apt-cache", show...)
	if err != nil {
		return d, err
	}
	return d, w.once(strings.ReplaceAll(name, " ", "-"), index, func() (err error) {
		pool := mirror.Files{}
		for _, m := range poolFile.FindAllStringSubmatch(index, -1) {
			if files[m[1]] == "" {
				continue
			}
			if pool[m[2]], err = os.ReadFile(files[m[1]]); err != nil {
				return err
			}
		}
		for _, suite := range d.Repositories(w.arch) {
			if err := w.mirror.Suite(suite.URL, suite.Suite, mirror.Architectures{w.arch}, index, pool); err != nil {
				return err
			}
			index, pool = "", nil // updates and security are empty
		}
		return nil
	})
}
