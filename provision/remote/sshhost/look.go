package sshhost

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
)

//go:embed scripts/look.sh
var lookScript string

// picture is what looks have seen of a host. It is one of the readings, so it is forgotten with them.
type picture struct {
	mu      sync.Mutex
	paths   map[string]*host.FileInfo // nil for a missing one
	answers map[question][]byte
}

// picture returns an empty one unless ctx reuses answers.
func (h *SSH) picture(ctx context.Context) *picture {
	empty := &picture{paths: map[string]*host.FileInfo{}, answers: map[question][]byte{}}
	p, _ := phase.AskOnce(ctx, h.question("look"), func() (*picture, error) { return empty, nil }) // fails only with ctx
	return cmp.Or(p, empty)
}

func (p *picture) answer(q question) (_ []byte, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	out, known := p.answers[q]
	return bytes.Clone(out), known
}

// stat describes the paths that were looked at, and returns the others.
func (p *picture) stat(paths ...string) (found map[string]host.FileInfo, unknown []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	found = map[string]host.FileInfo{}
	for _, path := range paths {
		if info, known := p.paths[path]; !known {
			unknown = append(unknown, path)
		} else if info != nil {
			found[path] = *info
		}
	}
	return found, unknown
}

// Look implements look.Taker. It runs the queries in their order, then reads the files, and ends with q.Last.
// It keeps no failure: the question is then asked alone, and gets its own error.
func (h *SSH) Look(ctx context.Context, q *look.Questions) {
	p, mark := h.picture(ctx), rand.Text() // before the command: a change meanwhile must void what it sees
	files := slices.Compact(slices.Sorted(slices.Values(q.Files)))
	paths := slices.Compact(slices.Sorted(slices.Values(slices.Concat(q.Paths, files))))
	first := q.Queries
	if q.Holder {
		first = append(slices.Clone(first), h.holderQuery())
	}
	// Only programs are large among the files that a look describes.
	describe := script("only_programs_are_large=yes\n"+statScript, "stat", paths...)
	queries := slices.Concat(first, [][]string{describe, append([]string{"cat", "--", "/dev/null"}, files...)}, q.Last)
	args := []string{mark}
	for i, argv := range queries {
		line := lookLine(argv)
		if i != len(first) { // stat tells of missing paths there
			line += " 2>/dev/null"
		}
		args = append(args, line)
	}
	_, _ = phase.AskOnce(ctx, h.question("looked", paths...), func() (bool, error) {
		errs := &tail{max: maxArguments * 4}
		out, err := h.query(ctx, execution{argv: script(lookScript, "look", args...), env: h.sumsEnv(), stderr: errs})
		parts, found := bytes.Split(out, []byte(mark)), map[string]host.FileInfo{} // each output, and its exit code
		stat := 2 * len(first)
		if err != nil || len(parts) != 2*len(args)-1 || string(parts[stat+1]) != "0" || onlyMissing(errs.String()) != nil || parseStat(parts[stat], found, false) != nil {
			return false, err
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, path := range paths {
			if p.paths[path] = nil; found[path] != (host.FileInfo{}) {
				p.paths[path] = new(found[path])
			}
		}
		for name, content := range splitContents(parts[stat+2], files, found) {
			p.answers[h.question("read", name)] = content
		}
		for i, argv := range queries {
			if aboutFiles := i == len(first) || i == len(first)+1; !aboutFiles && string(parts[2*i+1]) == "0" {
				p.answers[h.question("query", argv...)] = parts[2*i]
			}
		}
		return true, nil
	})
}

// ownShell matches what a script could tell a subshell by.
var ownShell = regexp.MustCompile(`\$\{?[0$]|PPID`)

// lookLine returns the command line for a query. A script runs in a subshell, because starting programs is
// most of what a look costs a host.
func lookLine(argv []string) string {
	if len(argv) < 4 || argv[0] != "sh" || argv[1] != "-c" || ownShell.MatchString(argv[2]) {
		return shell.Quote(argv)
	}
	return "(" + shell.Quote(append([]string{"set", "--"}, argv[4:]...)) + "\n" + argv[2] + "\n)"
}

// splitContents cuts cat's output by the files' sizes. The sums leave out those that a write has shifted.
func splitContents(all []byte, files []string, found map[string]host.FileInfo) map[string][]byte {
	contents := map[string][]byte{}
	for _, name := range files {
		if info := found[name]; info.Sum != "" && info.Size <= int64(len(all)) {
			if fmt.Sprintf("%x", sha256.Sum256(all[:info.Size])) == info.Sum {
				contents[name] = all[:info.Size]
			}
			all = all[info.Size:]
		}
	}
	return contents
}
