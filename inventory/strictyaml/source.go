package strictyaml

import (
	"cmp"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// mark is where a value was written.
type mark struct {
	file         string // "" for the file of the Source
	line, column int
	null         bool // present but empty
}

// Source remembers where each value was written, and gathers
// issues; it outlives decoding so that later checks report lines too.
type Source struct {
	file     string
	marks    map[string]mark
	broken   map[string]bool   // paths that could not be decoded; validation skips them and their children
	reported map[string]bool   // paths that already have an error; they get no second one
	aliases  map[string]string // see Alias
	root     *yaml.Node
	Issues   []Issue
}

// NewSource returns the Source of a file that is yet to be decoded.
func NewSource(file string) *Source {
	return &Source{file: file, marks: map[string]mark{}, broken: map[string]bool{}, reported: map[string]bool{}, aliases: map[string]string{}}
}

// decodeError adds an error at a position and marks path as undecodable.
func (s *Source) decodeError(line, column int, path, message, hint string) {
	s.broken[path] = true
	s.add(line, column, path, message, hint)
}

// add adds an error at a position.
func (s *Source) add(line, column int, path, message, hint string) {
	s.Issues = append(s.Issues, Issue{
		File: s.file, Line: line, Column: column, Path: path, Message: message, Hint: hint,
	})
}

// Issue returns an Issue at the position of path, or of its nearest parent in the file.
func (s *Source) Issue(path, message, hint string) Issue {
	m := s.locate(path)
	return Issue{
		File: cmp.Or(m.file, s.file), Line: m.line, Column: m.column, Path: s.Written(path), Message: message, Hint: hint,
	}
}

// Error reports at most one error per path, and none for an undecodable value.
func (s *Source) Error(path, message, hint string) {
	if !s.HasError(path) {
		s.reported[s.Written(path)] = true
		s.Issues = append(s.Issues, s.Issue(path, message, hint))
	}
}

// Line returns the line of path, or of its nearest parent in the file.
func (s *Source) Line(path string) int { return s.locate(path).line }

func (s *Source) locate(path string) mark {
	for p := s.Written(path); ; p = parent(p) {
		if m, ok := s.marks[p]; ok {
			return m
		}
		if p == "" {
			return mark{line: 1, column: 1}
		}
	}
}

// HasError reports whether path has an error, or a parent that could not be decoded.
func (s *Source) HasError(path string) bool {
	if path = s.Written(path); s.reported[path] {
		return true
	}
	for ; path != ""; path = parent(path) {
		if s.broken[path] {
			return true
		}
	}
	return false
}

// Given says whether the user wrote something at path.
func (s *Source) Given(path string) bool {
	m, ok := s.marks[s.Written(path)]
	return ok && !m.null
}

// parent cuts the last step from a path: "a.b[2]" is in "a.b", which is in "a".
func parent(path string) string {
	cut := strings.LastIndexByte(path, '.')
	if strings.HasSuffix(path, "]") {
		cut = strings.LastIndexByte(path, '[')
	}
	if cut < 0 {
		return ""
	}
	return path[:cut]
}

// Child adds a key to a path. Keys that would make it ambiguous are quoted.
func Child(path, key string) string {
	if strings.ContainsAny(key, ".[]\" \t\r\n/:") || key == "" || usertext.Control(key) != "" {
		return path + "[" + Quote(key) + "]"
	}
	if path == "" {
		return key
	}
	return path + "." + key
}

var listIndex = regexp.MustCompile(`\[[0-9]+\]`)

// withoutIndexes turns "spec.hosts[2].role" into "spec.hosts[].role".
func withoutIndexes(path string) string { return listIndex.ReplaceAllString(path, "[]") }
