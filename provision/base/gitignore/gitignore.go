// Package gitignore keeps what the program writes out of the user's commits. It edits no file that git tracks.
// It reports no failure, which would stop a backup before a repair: git cannot commit to a repository
// that is not writable.
package gitignore

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

var literal = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", `\ `, "\n", "?")

// Add has the checkout around a file or directory ignore it, through that repository's info/exclude.
// The directory that holds it must exist. Outside a checkout it does nothing.
func Add(name string) {
	parent, err := filepath.Abs(filepath.Dir(name))
	if err == nil {
		parent, err = filepath.EvalSymlinks(parent)
	}
	if err != nil {
		return
	}
	pattern := "/" + literal.Replace(filepath.Base(name))
	for dir := parent; ; dir = filepath.Dir(dir) {
		if repository := repositoryOf(dir); repository != "" {
			appendLine(filepath.Join(repository, "info", "exclude"), pattern)
			return
		}
		if dir == filepath.Dir(dir) {
			return
		}
		pattern = "/" + literal.Replace(filepath.Base(dir)) + pattern
	}
}

// MakeDir makes a private directory with its parents, and has git ignore it. A parent that it makes is ours alone,
// and ignores itself, also in a checkout that is made later.
func MakeDir(dir string) error {
	_, parentMissing := os.Stat(filepath.Dir(dir))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if parentMissing != nil {
		appendLine(filepath.Join(filepath.Dir(dir), ".gitignore"), "*")
	}
	Add(dir)
	return nil
}

// repositoryOf returns the repository of the checkout whose top is dir, or "". In a submodule or a
// second worktree, files lead there.
func repositoryOf(dir string) string {
	repository := filepath.Join(dir, ".git")
	if target, found := strings.CutPrefix(firstLine(repository), "gitdir: "); found {
		repository = resolve(dir, target)
	}
	if _, err := os.Stat(filepath.Join(repository, "HEAD")); err != nil {
		return ""
	}
	return resolve(repository, firstLine(filepath.Join(repository, "commondir")))
}

func firstLine(file string) string {
	text, _ := os.ReadFile(file)
	line, _, _ := strings.Cut(string(text), "\n")
	return strings.TrimSpace(line)
}

func resolve(dir, target string) string {
	if filepath.IsAbs(target) {
		return target
	}
	return filepath.Join(dir, target)
}

// appendLine leaves the file in place, because others may add lines meanwhile.
func appendLine(file, line string) {
	text, _ := os.ReadFile(file)
	lines := strings.Split(string(text), "\n")
	if slices.Contains(lines, line) {
		return
	}
	if lines[len(lines)-1] != "" {
		line = "\n" + line
	}
	_ = os.MkdirAll(filepath.Dir(file), 0o755)
	if f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600); err == nil {
		_, _ = f.WriteString(line + "\n")
		_ = f.Close()
	}
}
