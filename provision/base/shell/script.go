package shell

import (
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Values fill a script's placeholders: the value of NAME replaces __NAME__, unquoted. They are the
// program's own constants and other scripts. What varies from run to run is an argument instead.
type Values map[string]string

var (
	header      = regexp.MustCompile(`\A(#.*\n)+\n`)
	placeholder = regexp.MustCompile(`__[A-Z]+(_[A-Z]+)*__`)

	scripts = map[string]string{} // by name; only the initialization of packages writes it
)

// Script returns the text of a script, for a package's variable. Its name is the package's folder and
// its path in files, such as "upgrade/worker.sh". A comment that an empty line sets off at the top is
// left out, because sudo logs every command. It panics unless values and placeholders match.
func Script(files fs.FS, name string, values Values) string {
	_, file, _ := strings.Cut(name, "/")
	content, err := fs.ReadFile(files, file)
	if err != nil {
		panic(err)
	}
	text := header.ReplaceAllString(string(content), "")
	if strings.Count(text, "\n") == 1 {
		text = strings.TrimSuffix(text, "\n") // errors quote a single line, and only name a longer script
	}
	unused := maps.Clone(values)
	text = placeholder.ReplaceAllStringFunc(text, func(found string) string {
		key := strings.Trim(found, "_")
		value, ok := values[key]
		if !ok {
			panic(name + " gets no value for " + found)
		}
		delete(unused, key)
		return strings.TrimSuffix(value, "\n")
	})
	if len(unused) > 0 {
		panic(name + " gets a value for which it has no placeholder")
	}
	if _, taken := scripts[name]; taken {
		panic("two scripts have the name " + name)
	}
	scripts[name] = text
	return text
}

// Names returns the sorted names of the scripts of all packages that the program links.
func Names() []string { return slices.Sorted(maps.Keys(scripts)) }

// Text returns the script of that name, for tests that fake or run it. It panics if there is none.
func Text(name string) string {
	text, ok := scripts[name]
	if !ok {
		panic("no linked package has the script " + name)
	}
	return text
}
