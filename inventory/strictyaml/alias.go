package strictyaml

// Alias records that the value at path, and all below it, was written at another path. A caller that
// rearranges or copies decoded values uses it, so that issues keep their positions.
func (s *Source) Alias(path, written string) { s.aliases[path] = written }

// Written returns the path at which the value at path was written.
func (s *Source) Written(path string) string {
	for p := path; p != "" && len(s.aliases) > 0; p = parent(p) {
		if written, ok := s.aliases[p]; ok {
			return written + path[len(p):]
		}
	}
	return path
}

// Place records a value that was written in another file.
func (s *Source) Place(written, file string, line int) {
	s.marks[written] = mark{file: file, line: line, column: 1}
}

// Refuse reports an error at path, and marks the whole of a section as not worth validating.
func (s *Source) Refuse(section, path, message, hint string) {
	s.Error(path, message, hint)
	s.broken[s.Written(section)] = true
}

// Unwritten counts the steps at the end of path that the user did not write.
func (s *Source) Unwritten(path string) int {
	steps := 0
	for ; path != "" && !s.Given(path); path = parent(path) {
		steps++
	}
	return steps
}
