package sim

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// State is an immutable copy of a world, including its running steps. Any number of worlds can
// resume from it.
type State struct {
	mayRotate bool
	mayEnd    bool
	outside   *Outside
	hosts     map[string]*Host
	etcd      etcdState
	api       *kubeapi.Server
	audits    audit
	script    map[string]Script
	talks     map[string]Talk
	steps     map[string]StepScript
}

// Keep captures the current state.
func (w *World) Keep() *State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.freeze()
}

func (w *World) freeze() *State {
	s := &State{hosts: map[string]*Host{}, etcd: w.etcd.clone(), api: w.API.Clone(), audits: w.audits, mayEnd: w.MayLoseQuorum, mayRotate: w.MayRotateCA, outside: w.Outside}
	s.script, s.talks, s.steps = maps.Clone(w.script), maps.Clone(w.talks), maps.Clone(w.steps)
	s.audits.broken = slices.Clone(w.audits.broken)
	for name, h := range w.hosts {
		s.hosts[name] = &Host{name: name}
		s.hosts[name].take(h)
	}
	return s
}

// Steps is how many steps are under way.
func (s *State) Steps() int {
	n := 0
	for _, h := range s.hosts {
		n += len(h.steps)
	}
	return n
}

// Differs describes the differences between two states that a run could observe, or returns "".
// It ignores operation IDs, journals and files moved aside. same maps files with random content
// to placeholders.
func (s *State) Differs(other *State, same func(path string) string) string {
	everything := cmp.Exporter(func(reflect.Type) bool { return true })
	return cmp.Diff(s.found(same), other.found(same), everything)
}

// found returns the observable state, with placeholders for random content.
func (s *State) found(same func(path string) string) map[string]any {
	etcd := s.etcd.clone()
	etcd.before = nil
	etcd.leases = 0 // only tests count them
	all := map[string]any{"etcd": etcd, "api": s.api.Snapshot(), "may end": s.mayEnd,
		"broken": s.audits.broken, "quorum": s.audits.quorum, "VIP held": s.audits.held}
	for name, from := range s.hosts {
		h := &Host{name: name}
		h.take(from)
		h.Epoch, _, _ = strings.Cut(h.Epoch, ".") // drop the operation ID
		h.by, h.Journals, h.Aside = host.Holder{}, nil, nil
		h.etcdTrusts = File{Content: fmt.Append(nil, "as now: ", h.etcdTrusts.sum() == h.Files[pkiDir+"/etcd/ca.crt"].sum())}
		h.podsRead = from.read(from.podsRead, same)
		for _, u := range h.Units {
			u.Runs = from.read(u.Runs, same)
		}
		for p, f := range h.Files {
			if strings.Contains(p, ".ha-install-") {
				delete(h.Files, p)
			} else if kind := same(p); kind != "" {
				h.Files[p] = File{f.Mode, []byte(kind)}
			}
		}
		all[name] = h
	}
	return all
}

// read puts placeholders into a daemon's list of paths and checksums, and notes whether the
// files are still current.
func (h *Host) read(sums string, same func(path string) string) string {
	var b strings.Builder
	for line := range strings.Lines(sums) {
		path, sum, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if kind := same(path); kind != "" {
			sum = fmt.Sprintf("%s, as now: %t", kind, sum == h.Files[path].sum())
		}
		fmt.Fprintln(&b, path, sum)
	}
	return b.String()
}

// World resumes the state. Running steps continue and unreachable hosts are back. Inventory
// hosts that the state lacks are bare.
func (s *State) World(t testing.TB, c *inventory.Cluster) *World { return s.resume(New(t, c)) }

// SlowWorld is World with Slow, which then holds for the steps that continue, too.
func (s *State) SlowWorld(t testing.TB, c *inventory.Cluster) *World {
	w := New(t, c)
	w.Slow = true
	return s.resume(w)
}

func (s *State) resume(w *World) *World {
	w.etcd, w.API, w.audits = s.etcd.clone(), s.api.Clone(), s.audits
	// Tests share states, and a script that one of them replaces must not reach the others.
	w.script, w.talks, w.steps = maps.Clone(s.script), maps.Clone(s.talks), maps.Clone(s.steps)
	w.audits.broken = slices.Clone(s.audits.broken)
	w.Outside = s.outside
	control(w.API)
	for name, h := range s.hosts {
		if o := w.hosts[name]; o != nil {
			o.take(h)
		}
	}
	w.MayRotateCA = s.mayRotate
	w.MayLoseQuorum = s.mayEnd && s.Steps() > 0 // steps resume before a run can set it
	w.etcd.electAt = time.Time{}
	w.mu.Lock() // resumed steps act at once
	defer w.mu.Unlock()
	for _, h := range w.sorted() {
		h.etcdUp = time.Time{}
		if h.off && !h.gone {
			h.boot()
		}
		if h.rebooting {
			h.rebootSoon()
		}
		if f := h.failing; f != nil { // the lock holder is gone
			f.by = nil
			w.going.Go(func() { h.hold(f) })
		}
		for _, s := range h.steps {
			w.going.Go(func() { h.proceed(s) })
		}
	}
	return w
}

// take copies a host's persistent state.
func (h *Host) take(from *Host) {
	h.Files, h.Packages, h.Images = maps.Clone(from.Files), maps.Clone(from.Packages), maps.Clone(from.Images)
	h.PackageVersions = maps.Clone(from.PackageVersions)
	h.Sysctls, h.Reloaded, h.Rules, h.Bridge, h.Down = from.Sysctls, from.Reloaded, from.Rules, from.Bridge, from.Down
	h.Aside, h.Lost = slices.Clone(from.Aside), slices.Clone(from.Lost)
	h.Clock, h.Filled, h.Epoch, h.by = from.Clock, from.Filled, from.Epoch, from.by
	h.Journals = map[string][]string{}
	for id, lines := range from.Journals {
		h.Journals[id] = slices.Clone(lines)
	}
	h.DpkgLocked, h.NoEtcdutl, h.Unreadable, h.Lags, h.waits = from.DpkgLocked, from.NoEtcdutl, from.Unreadable, from.Lags, from.waits
	h.StepFails, h.KubeletDies, h.ReadOnly, h.EtcdDown, h.Behind, h.DropsVRRP = from.StepFails, from.KubeletDies, from.ReadOnly, from.EtcdDown, from.Behind, from.DropsVRRP
	h.Rejects, h.Stuck, h.NoMirrorPods = maps.Clone(from.Rejects), maps.Clone(from.Stuck), from.NoMirrorPods
	h.gone, h.lostData, h.Machine, h.RegisteredWith = from.gone, from.lostData, from.Machine, from.RegisteredWith
	h.off, h.boots, h.orphans, h.etcdRuns, h.unheard = from.off, from.boots, from.orphans, from.etcdRuns, from.unheard
	h.apiRuns, h.kubeletRuns, h.podsRead, h.DoesNotStart = from.apiRuns, from.kubeletRuns, from.podsRead, from.DoesNotStart
	h.apiEnded, h.etcdHas, h.drained, h.enables = from.apiEnded, from.etcdHas, maps.Clone(from.drained), maps.Clone(from.enables)
	h.etcdTrusts, h.Deposed = from.etcdTrusts, from.Deposed
	h.damaged, h.missed, h.stopped = from.damaged, slices.Clone(from.missed), from.stopped
	h.isolated, h.isolatedUntil, h.rebooting = from.isolated, from.isolatedUntil, from.rebooting
	if from.failing != nil {
		now := *from.failing
		h.failing = &now
	}
	h.Units = map[string]*Unit{}
	for name, u := range from.Units {
		now := *u
		h.Units[name] = &now
	}
	h.steps = map[string]*step{}
	for id, s := range from.steps {
		now := *s
		h.steps[id] = &now
	}
}
