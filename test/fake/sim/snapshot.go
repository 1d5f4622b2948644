package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Snapshot is the state of every host as lines of text, one for each file,
// package, unit and image, for comparing two worlds. same maps the contents
// that may differ between worlds (keys) to a name; nil maps none.
func (w *World) Snapshot(same func(path string) string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(w.hosts)) {
		h := w.hosts[name]
		line := func(format string, v ...any) { fmt.Fprintf(&b, name+": "+format+"\n", v...) }
		for _, p := range slices.Sorted(maps.Keys(h.Files)) {
			content := h.Files[p].sum()
			if same != nil && same(p) != "" {
				content = same(p)
			}
			line("file %s %04o %s", p, h.Files[p].Mode.Perm(), content)
		}
		for _, p := range slices.Sorted(maps.Keys(h.Packages)) {
			line("package %s %s", p, strings.TrimSpace(h.Packages[p]+" "+h.PackageVersions[p]))
		}
		for _, u := range slices.Sorted(maps.Keys(h.Units)) {
			line("unit %s active=%t enabled=%t %s", u, h.Units[u].Active, h.Units[u].Enabled, h.stale(u))
		}
		for _, i := range slices.Sorted(maps.Keys(h.Images)) {
			line("image %s %s", i, h.Images[i])
		}
		for _, p := range slices.Sorted(maps.Keys(h.drained)) {
			if !h.isDrained(p) { // the drain has expired
				continue
			}
			line("sends nobody to %s", p)
		}
		line("sysctls read: %t, units read: %t, rules %d", h.Sysctls == h.sums("/etc/sysctl.d"), h.Reloaded == h.sums("/etc/systemd/system"), h.Rules)
	}
	for _, m := range w.etcd.votes() {
		fmt.Fprintf(&b, "member %s\n", m)
	}
	b.WriteString(w.withoutLostHolders(w.API.Snapshot()))
	return b.String()
}

// withoutLostHolders omits lease holders that are gone. If masters stop together, the last holder
// is random.
func (w *World) withoutLostHolders(objects string) string {
	var b strings.Builder
	for line := range strings.Lines(objects) {
		leads := func(h *Host) bool { return strings.Contains(line, `"holderIdentity":"`+h.hostname()+`_`) }
		if name, _, _ := strings.Cut(line, " {"); strings.HasPrefix(name, "object leases kube-system/kube-") && !slices.ContainsFunc(w.up(), leads) {
			line = name + " led by nobody\n"
		}
		b.WriteString(line)
	}
	return b.String()
}

// stale reports whether a running unit works from what is on disk now.
func (h *Host) stale(unit string) string {
	if u := h.Units[unit]; u.Active && u.Runs != h.configOf(h.w.units[unit]) {
		return "runs an old configuration"
	}
	return ""
}

// Expiries returns when each drain ends by itself, by its line in a Snapshot.
func (w *World) Expiries() map[string]time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	ends := map[string]time.Time{}
	for name, h := range w.hosts {
		for server, at := range h.enables {
			ends[name+": sends nobody to "+server] = at
		}
	}
	return ends
}
