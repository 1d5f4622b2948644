package debs

import (
	"cmp"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"

	"pault.ag/go/debian/dependency"

	"github.com/ha-install/ha-install/provision/software/distribution"
)

// Needs returns the named packages and their dependencies, sorted by name. It omits what
// a bare host has, even if it is named. Conflicts are checked later, on each host.
func (x *Index) Needs(names []string) ([]distribution.Package, error) {
	var essential []string
	for name, e := range x.packages {
		if e.essential == "yes" {
			essential = append(essential, name)
		}
	}
	slices.Sort(essential)
	c := closure{Index: x}
	_ = c.include(append(essential, x.bareHost...)) // hosts have these, so a mirror may lack them
	bare := len(c.chosen)
	if err := c.include(names); err != nil {
		return nil, fmt.Errorf("%w\nwhy: the archive or its mirror is incomplete; update the mirror, or try again later", err)
	}
	var needed []distribution.Package
	for _, e := range c.chosen[bare:] {
		p, err := e.download()
		if err != nil {
			return nil, err
		}
		needed = append(needed, p)
	}
	slices.SortFunc(needed, func(a, b distribution.Package) int { return cmp.Compare(a.Name, b.Name) })
	return needed, nil
}

var (
	validSum  = regexp.MustCompile(`^[0-9a-f]{64}$`)
	validWord = regexp.MustCompile(`^[0-9a-z][0-9A-Za-z.+~:-]*$`)
)

// download validates the fields, because callers make file names of them.
func (e entry) download() (distribution.Package, error) {
	size, err := strconv.ParseInt(e.size, 10, 64)
	if err != nil || size <= 0 || !validSum.MatchString(e.sha256) || !fs.ValidPath(e.filename) || !validWord.MatchString(e.Name+e.Version) {
		return distribution.Package{}, fmt.Errorf("%s: package %q has an invalid Version, Filename, Size or SHA256", e.archive, e.Name)
	}
	return distribution.Package{Name: e.Name, Version: e.Version, URL: e.archive + "/" + e.filename, SHA256: e.sha256, Signer: e.signer, Size: size}, nil
}

// closure collects packages with their dependencies. Its methods continue after an error and
// return the first.
type closure struct {
	*Index
	chosen []entry
}

// include chooses all names before any dependency, as apt does, so that they settle alternatives.
func (c *closure) include(names []string) (err error) {
	start := len(c.chosen)
	for _, name := range names {
		if e, ok := c.packages[name]; !ok {
			err = cmp.Or(err, fmt.Errorf("%s has no package %s", c.name, name))
		} else if !slices.Contains(c.chosen, e) {
			c.chosen = append(c.chosen, e)
		}
	}
	for _, e := range c.chosen[start:] {
		err = cmp.Or(err, c.follow(e))
	}
	return err
}

func (c *closure) follow(e entry) error {
	relations, err := e.Relations(e.PreDepends, e.Depends)
	for _, r := range relations {
		if slices.ContainsFunc(c.chosen, func(have entry) bool { return have.Satisfies(r.Possibilities...) }) {
			continue
		}
		next, ok := c.candidate(r)
		if !ok {
			err = cmp.Or(err, fmt.Errorf("%s %s depends on %s, which %s does not have", e.Name, e.Version, r, c.name))
			continue
		}
		c.chosen = append(c.chosen, next)
		err = cmp.Or(err, c.follow(next))
	}
	return err
}

// candidate returns the first alternative that exists: the package of that name, or else the
// provider with the highest priority.
func (x *Index) candidate(r dependency.Relation) (entry, bool) {
	rank := func(e entry) int {
		return slices.Index([]string{"optional", "standard", "important", "required"}, e.priority)
	}
	for _, p := range r.Possibilities {
		if e, ok := x.packages[p.Name]; ok && e.Satisfies(p) {
			return e, true
		}
		var providers []entry
		for _, e := range x.packages {
			if e.provides(p) {
				providers = append(providers, e)
			}
		}
		if len(providers) > 0 {
			return slices.MinFunc(providers, func(a, b entry) int { return cmp.Or(rank(b)-rank(a), cmp.Compare(a.Name, b.Name)) }), true
		}
	}
	return entry{}, false
}
