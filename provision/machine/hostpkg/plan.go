package hostpkg

import (
	"fmt"
	"slices"

	"pault.ag/go/debian/dependency"

	"github.com/ha-install/ha-install/provision/software/debs"
)

// dependencyError is a relation between packages that an installation would break.
type dependencyError struct {
	problem string
	install string // the package to give to apt
}

func (e *dependencyError) Error() string {
	return e.problem + "\nwhy: the bundle does not fit this host's packages, so none of its packages were installed. " +
		"Use a bundle that matches the host's updates, or install the package on the host from a repository or installation medium." +
		"\nrun: sudo apt-get install " + e.install
}

// pkg is a package with its relations parsed.
type pkg struct {
	*debs.Control
	early    []dependency.Relation // Pre-Depends
	needs    []dependency.Relation // Pre-Depends and Depends
	excludes []dependency.Relation // Conflicts and Breaks
}

type set []*pkg

func parse(controls []*debs.Control) (all set, err error) {
	for _, c := range controls {
		p := &pkg{Control: c}
		if p.early, err = c.Relations(c.PreDepends); err != nil {
			return nil, err
		}
		if p.needs, err = c.Relations(c.PreDepends, c.Depends); err != nil {
			return nil, err
		}
		if p.excludes, err = c.Relations(c.Conflicts, c.Breaks); err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

func (p *pkg) String() string { return p.Name + " " + p.Version }

func (p *pkg) sharesArchitecture(q *pkg) bool {
	return p.Architecture == q.Architecture || p.Architecture == "all" || q.Architecture == "all"
}

func (p *pkg) conflictsWith(q *pkg) bool {
	if p.Name == q.Name { // a library must have one version in all architectures
		return !p.sharesArchitecture(q) && p.Version != q.Version
	}
	excludes := func(a, b *pkg) bool {
		return slices.ContainsFunc(a.excludes, func(r dependency.Relation) bool { return b.Satisfies(r.Possibilities...) })
	}
	return excludes(p, q) || excludes(q, p)
}

func (s set) find(match func(*pkg) bool) *pkg {
	if i := slices.IndexFunc(s, match); i >= 0 {
		return s[i]
	}
	return nil
}

// versionOf returns the set's version of p, or nil.
func (s set) versionOf(p *pkg) *pkg {
	return s.find(func(q *pkg) bool { return q.Name == p.Name && q.sharesArchitecture(p) })
}

// provider returns a package that satisfies p's relation r, or nil.
func (s set) provider(p *pkg, r dependency.Relation) *pkg {
	return s.find(func(q *pkg) bool { return q.Satisfies(r.Possibilities...) && q.sharesArchitecture(p) })
}

func (s set) without(drop func(*pkg) bool) set { return slices.DeleteFunc(slices.Clone(s), drop) }

// with returns the set after added has been installed.
func (s set) with(added set) set {
	return slices.Concat(added, s.without(func(p *pkg) bool { return added.versionOf(p) != nil }))
}

// plan returns the packages for each call of dpkg. It neither removes nor downgrades an
// installed package. apt cannot do this check: it refuses to work after an interrupted dpkg,
// or while any unrelated package is broken.
func plan(database, wanted, spare []*debs.Control) ([][]*debs.Control, error) {
	all, err := parse(slices.Concat(wanted, spare, database))
	if err != nil {
		return nil, err
	}
	offered := len(wanted) + len(spare)
	installed := all[offered:].without(func(p *pkg) bool {
		return p.Status != "installed" && p.Status != "triggers-pending"
	})
	present := func(p *pkg) bool {
		old := installed.versionOf(p)
		return old != nil && !p.NewerThan(old.Control)
	}
	chosen, reserve := all[:len(wanted)].without(present), all[len(wanted):offered].without(present)
	for {
		fix, err := firstProblem(installed, chosen, reserve)
		if err == nil {
			return order(installed, chosen), nil
		}
		if fix == nil {
			return nil, err
		}
		chosen, reserve = append(chosen, fix), reserve.without(func(p *pkg) bool { return p == fix })
	}
}

// firstProblem returns a relation that installing chosen would break, and a package of reserve
// that may fix it. It ignores what was broken before.
func firstProblem(installed, chosen, reserve set) (fix *pkg, err error) {
	after := installed.with(chosen)
	for _, p := range chosen {
		for _, r := range p.needs {
			if after.provider(p, r) != nil {
				continue
			}
			name, state := r.Possibilities[0].Name, "neither the host nor the bundle has it"
			if old := installed.find(func(q *pkg) bool { return q.Name == name }); old != nil {
				state = fmt.Sprintf("the host has %s and the bundle has no fitting update", old)
			}
			return reserve.provider(p, r), &dependencyError{fmt.Sprintf("%s depends on %s, but %s", p, r, state), p.Name}
		}
		if q := after.find(p.conflictsWith); q != nil {
			return reserve.versionOf(q), &dependencyError{fmt.Sprintf("%s conflicts with %s (%s)", p, q, q.Architecture), p.Name}
		}
	}
	replaced := installed.without(func(p *pkg) bool { return chosen.versionOf(p) == nil })
	for _, p := range after[len(chosen):] {
		for _, r := range p.needs {
			if old := replaced.provider(p, r); old != nil && after.provider(p, r) == nil {
				return reserve.versionOf(p), &dependencyError{fmt.Sprintf("the host's %s depends on %s, but the bundle brings %s", p, r, chosen.versionOf(old)), old.Name}
			}
		}
	}
	return nil, nil
}

// order splits packages into calls of dpkg; usually one is enough. dpkg unpacks a package only
// after its Pre-Depends are configured and the versions that it conflicts with are replaced.
func order(installed, rest set) (batches [][]*debs.Control) {
	unmet := func(s set, p *pkg, relations []dependency.Relation) bool {
		return slices.ContainsFunc(relations, func(r dependency.Relation) bool { return s.provider(p, r) == nil })
	}
	for len(rest) > 0 {
		unpackable := rest.without(func(p *pkg) bool { return unmet(installed, p, p.early) || installed.find(p.conflictsWith) != nil })
		ready := unpackable
		for n := 0; n != len(ready); {
			n = len(ready)
			after := installed.with(ready)
			ready = ready.without(func(p *pkg) bool { return unmet(after, p, p.needs) })
		}
		if len(ready) == 0 {
			ready = rest.with(unpackable) // a cycle: one call, which unpacks these first
		}
		var batch []*debs.Control
		for _, p := range ready {
			batch = append(batch, p.Control)
		}
		batches = append(batches, batch)
		installed, rest = installed.with(ready), rest.without(func(p *pkg) bool { return slices.Contains(ready, p) })
	}
	return batches
}
