package debs

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"

	"pault.ag/go/debian/dependency"
	"pault.ag/go/debian/version"
)

// Control is a package's paragraph in an index, a .deb or dpkg's database. Its fields stay
// text, because few of an index's 60,000 packages are ever examined.
type Control struct {
	Name, Version, Architecture                      string
	PreDepends, Depends, Provides, Conflicts, Breaks string
	Status                                           string // only in dpkg's database

	essential, priority, filename, sha256, size string
}

// ReadControls reads paragraphs. It allocates only for the fields of Control.
func ReadControls(r io.Reader) ([]*Control, error) {
	var all []*Control
	var c Control
	fields := map[string]*string{
		"Package": &c.Name, "Version": &c.Version, "Architecture": &c.Architecture, "Status": &c.Status,
		"Pre-Depends": &c.PreDepends, "Depends": &c.Depends, "Provides": &c.Provides,
		"Conflicts": &c.Conflicts, "Breaks": &c.Breaks,
		"Essential": &c.essential, "Priority": &c.priority, "Filename": &c.filename, "SHA256": &c.sha256, "Size": &c.size,
	}
	err := readParagraphs(r, fields, func() {
		if c.Name != "" {
			read := c
			all = append(all, &read)
		}
		c = Control{}
	})
	return all, err
}

// readParagraphs fills the named fields, and calls end after each paragraph. It joins folded
// lines with a space.
func readParagraphs(r io.Reader, fields map[string]*string, end func()) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 64<<10), 4<<20) // some Provides lines exceed the default
	var field *string
	var value []byte
	store := func() {
		if field != nil {
			*field, field = string(bytes.TrimSpace(value)), nil
		}
	}
	for lines.Scan() {
		switch line := lines.Bytes(); {
		case len(line) == 0:
			store()
			end()
		case line[0] == ' ' || line[0] == '\t':
			value = append(append(value, ' '), line[1:]...)
		default:
			store()
			name, rest, _ := bytes.Cut(line, []byte(":"))
			field, value = fields[string(name)], append(value[:0], rest...)
		}
	}
	store()
	end()
	return lines.Err()
}

// Relations parses some of c's fields, such as Depends.
func (c *Control) Relations(fields ...string) ([]dependency.Relation, error) {
	var all []dependency.Relation
	for _, field := range fields {
		parsed, err := dependency.Parse(field)
		if err != nil {
			return nil, fmt.Errorf("package %s has the invalid relation %q: %w", c.Name, field, err)
		}
		all = append(all, parsed.Relations...)
	}
	return all, nil
}

// Satisfies reports whether c is or provides one of the alternatives, in a fitting version.
func (c *Control) Satisfies(alternatives ...dependency.Possibility) bool {
	return slices.ContainsFunc(alternatives, func(p dependency.Possibility) bool {
		return c.Name == p.Name && fits(c.Version, p) || c.provides(p)
	})
}

func (c *Control) provides(p dependency.Possibility) bool {
	if !strings.Contains(c.Provides, p.Name) {
		return false
	}
	for provided := range strings.SplitSeq(c.Provides, ",") {
		name, number, _ := strings.Cut(provided, "(")
		if strings.TrimSpace(name) == p.Name && fits(strings.Trim(number, "=) "), p) {
			return true
		}
	}
	return false
}

func fits(number string, p dependency.Possibility) bool {
	if p.Version == nil {
		return true
	}
	v, err := version.Parse(number)
	return err == nil && p.Version.SatisfiedBy(v)
}

// NewerThan compares versions as dpkg does. An invalid version is the oldest.
func (c *Control) NewerThan(other *Control) bool {
	own, err := version.Parse(c.Version)
	if err != nil {
		return false
	}
	theirs, err := version.Parse(other.Version)
	return err != nil || version.Compare(own, theirs) > 0
}
