package sim

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// SharedMount is a file that a test puts on a host. Each line is a directory that is mounted from a file server.
const SharedMount = "/sim/shared-mount"

func (h *Host) isShared(p string) bool {
	return slices.ContainsFunc(strings.Fields(string(h.Files[SharedMount].Content)), func(dir string) bool {
		return strings.HasPrefix(p+"/", dir+"/") || strings.HasPrefix(dir, p+"/")
	})
}

// FindForWipe answers wipe/find.sh. As in a shell, only a dot matches the dot that begins a name.
func (h *Host) FindForWipe(patterns []string) (out []byte, _ error) {
	all := map[string]bool{}
	for p := range h.Files {
		for ; p != "/" && !all[p]; p = path.Dir(p) {
			all[p] = true
		}
	}
	paths := slices.Sorted(maps.Keys(all))
	for _, pattern := range patterns {
		for _, p := range paths {
			matches, _ := path.Match(strings.ReplaceAll(pattern, "[!", "[^"), p)
			if !matches || strings.HasPrefix(path.Base(p), ".") != strings.HasPrefix(path.Base(pattern), ".") {
				continue
			}
			kind := "own"
			if h.isShared(p) {
				kind = "mounted"
			}
			out = fmt.Appendf(out, "%s %s@%s %s\n", kind, h.name, p, p)
		}
	}
	return out, nil
}

// Wipe answers wipe/delete.sh. It may delete keys and data only on a host that has been cleaned.
func (h *Host) Wipe(paths []string) ([]byte, error) {
	if h.active(kubeletUnit) || h.running() != nil {
		h.w.accuse("%s is wiped while it is a node", h.name)
	}
	for _, p := range paths {
		if h.isShared(p) {
			h.Lost = append(h.Lost, "deleted the shared "+p)
		}
		for _, file := range h.under(p) {
			delete(h.Files, file)
		}
	}
	return nil, nil
}

// Sizes answers wipe/sizes.sh.
func (h *Host) Sizes(args []string) (out []byte, _ error) {
	for _, p := range h.under(args[0]) {
		out = fmt.Appendln(out, len(h.Files[p].Content), strings.TrimPrefix(p, args[0]+"/"))
	}
	return out, nil
}

// RuntimeSpace answers members/runtime_space.sh. Each image takes 200 MiB.
func (h *Host) RuntimeSpace([]string) ([]byte, error) {
	return fmt.Appendf(nil, "%d\n%d\n", 30<<20-h.Filled, len(h.Images)*200<<10), nil
}
