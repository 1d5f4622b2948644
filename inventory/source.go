package inventory

import "strings"

// mark is where a value was written.
type mark struct {
	line, column int
	null         bool // present but empty
}

// source remembers where each value of a Cluster was written, and gathers
// issues; it outlives decoding so that later checks report lines too.
type source struct {
	file     string
	marks    map[string]mark
	broken   map[string]bool // paths that could not be decoded; validation skips them and their children
	reported map[string]bool // paths that already have an error; they get no second one
	issues   []Issue
}

func newSource(file string) *source {
	return &source{file: file, marks: map[string]mark{}, broken: map[string]bool{}, reported: map[string]bool{}}
}

// decodeError adds an error at a position and marks path as undecodable.
func (s *source) decodeError(line, column int, path, message, hint string) {
	s.broken[path] = true
	s.add(line, column, path, message, hint)
}

// add adds an error at a position.
func (s *source) add(line, column int, path, message, hint string) {
	s.issues = append(s.issues, Issue{
		File: s.file, Line: line, Column: column, Path: path, Message: message, Hint: hint,
	})
}

// issue returns an Issue at the position of path, or of its nearest parent in the file.
func (s *source) issue(path, message, hint string) Issue {
	m := s.locate(path)
	return Issue{
		File: s.file, Line: m.line, Column: m.column, Path: path, Message: message, Hint: hint,
	}
}

func (s *source) locate(path string) mark {
	for p := path; ; p = parent(p) {
		if m, ok := s.marks[p]; ok {
			return m
		}
		if p == "" {
			return mark{line: 1, column: 1}
		}
	}
}

// hasError reports whether path has an error, or a parent that could not be decoded.
func (s *source) hasError(path string) bool {
	if s.reported[path] {
		return true
	}
	for ; path != ""; path = parent(path) {
		if s.broken[path] {
			return true
		}
	}
	return false
}

// given says whether the user wrote something at path.
func (s *source) given(path string) bool {
	m, ok := s.marks[path]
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

// child adds a key to a path. Keys that would make it ambiguous are quoted.
func child(path, key string) string {
	if strings.ContainsAny(key, ".[]\" \t\n/:") || key == "" {
		return path + "[" + quote(key) + "]"
	}
	if path == "" {
		return key
	}
	return path + "." + key
}

// Issue returns an error about the value at path ("spec.kubeadm.clusterConfiguration").
// It has the position of that value or, if the value is omitted, of its nearest
// parent. Pass the collected issues to Join.
func (c *Cluster) Issue(path, message, hint string) Issue {
	if c.source == nil {
		return Issue{Path: path, Message: message, Hint: hint}
	}
	return c.source.issue(path, message, hint)
}
