package rpms

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/software/distribution"
)

var validWord = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z._+~^:-]*$`)

// Needs returns the named packages and all their dependencies, down to the C library: RPMs often
// require the exact version of another. dnf on each host takes only what that host needs.
func (x *Index) Needs(names []string) ([]distribution.Package, error) {
	const remedy = "\nwhy: the repository or its mirror is incomplete; update the mirror, or try again later"
	c := closure{Index: x, chosen: map[string]*entry{}}
	for _, name := range names {
		if c.chosen[name] = x.packages[name]; c.chosen[name] == nil {
			return nil, fmt.Errorf("%s has no package %s%s", x.name, name, remedy)
		}
	}
	for before := 0; before != len(c.chosen); { // a new package can make a condition true
		before = len(c.chosen)
		c.addCompanions()
		for _, name := range slices.Sorted(maps.Keys(c.chosen)) {
			for _, r := range c.chosen[name].Requires {
				if !c.satisfy(parseRequirement(r.Name)) {
					return nil, fmt.Errorf("%s requires %s, which %s does not have%s", name, r.Name, x.name, remedy)
				}
			}
		}
	}
	var needed []distribution.Package
	for _, name := range slices.Sorted(maps.Keys(c.chosen)) {
		e := c.chosen[name]
		if !e.valid() || e.Size.Bytes <= 0 || !validWord.MatchString(e.Name+e.version()) { // callers make file names of them
			return nil, fmt.Errorf("%s: package %q has an invalid version, location, size or checksum", e.repository, e.Name)
		}
		needed = append(needed, distribution.Package{Name: e.Name, Version: e.version(), URL: e.repository + "/" + e.Location.Href,
			SHA256: e.Checksum.Value, Signer: e.signer, Size: e.Size.Bytes})
	}
	return needed, nil
}

// closure ignores versions: the newest packages of a repository fit each other.
type closure struct {
	*Index
	chosen map[string]*entry
}

// addCompanions adds OpenSSH to OpenSSL. Older builds of it refuse to start with another minor release of the
// library, although their requirements allow that. The clients require the server's exact version of openssh.
func (c closure) addCompanions() {
	for _, name := range []string{"openssh-server", "openssh-clients"} {
		if e := c.packages[name]; e != nil && c.chosen["openssl-libs"] != nil {
			c.chosen[name] = e
		}
	}
}

// satisfy chooses packages for a requirement, and reports whether that was possible.
func (c closure) satisfy(r requirement) bool {
	switch r.operator {
	case "":
		return c.provide(r.name)
	case "or":
		return c.holds(r) || slices.ContainsFunc(r.operands, c.satisfy)
	case "if", "unless":
		if c.holds(r.operands[1]) == (r.operator == "if") {
			return c.satisfy(r.operands[0])
		}
		return len(r.operands) < 3 || c.satisfy(r.operands[2])
	case "without":
		return c.satisfy(r.operands[0])
	}
	return !slices.ContainsFunc(r.operands, func(o requirement) bool { return !c.satisfy(o) })
}

// holds reports whether the packages chosen so far fulfil a requirement.
func (c closure) holds(r requirement) bool {
	switch r.operator {
	case "":
		return slices.ContainsFunc(c.providers[r.name], func(e *entry) bool { return c.chosen[e.Name] != nil })
	case "or":
		return slices.ContainsFunc(r.operands, c.holds)
	}
	return !slices.ContainsFunc(r.operands, func(o requirement) bool { return !c.holds(o) })
}

// provide chooses the package of that name, or else the smallest that provides it.
func (c closure) provide(name string) bool {
	e := c.packages[name]
	switch providers := c.providers[name]; {
	case c.holds(requirement{name: name}):
		return true
	case e == nil && len(providers) == 0:
		return strings.HasPrefix(name, "/") // the index lists only some files; the host's dnf checks the rest
	case e == nil:
		e = slices.MinFunc(providers, func(a, b *entry) int {
			return cmp.Or(cmp.Compare(a.Size.Bytes, b.Size.Bytes), cmp.Compare(a.Name, b.Name))
		})
	}
	c.chosen[e.Name] = e
	return true
}

// requirement is a capability, or one of rpm's boolean dependencies: "(a >= 2 if (b or c))".
type requirement struct {
	name, operator string
	operands       []requirement
}

var operators = []string{"and", "or", "if", "unless", "else", "with", "without"}

func parseRequirement(text string) requirement {
	inner, boolean := strings.CutPrefix(text, "(")
	if !boolean {
		name, _, _ := strings.Cut(text, " ")
		return requirement{name: name}
	}
	var r requirement
	var operand []string
	depth := 0
	for word := range strings.FieldsSeq(strings.TrimSuffix(inner, ")")) {
		if depth == 0 && slices.Contains(operators, word) {
			r.operator = cmp.Or(r.operator, word)
			r.operands, operand = append(r.operands, parseRequirement(strings.Join(operand, " "))), nil
			continue
		}
		depth += strings.Count(word, "(") - strings.Count(word, ")")
		operand = append(operand, word)
	}
	r.operands = append(r.operands, parseRequirement(strings.Join(operand, " ")))
	if r.operator == "" {
		return r.operands[0]
	}
	return r
}
