package session

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// repair is shared by the session of a workflow with CanSpare and by its subsets, so that a host which
// fails in one of them is left out of all.
type repair struct {
	canSpare func(inventory.Host) bool
	whole    *Session

	mu       sync.Mutex
	sessions []*Session
}

// beginRepair does nothing for a workflow that is a change.
func (s *Session) beginRepair(canSpare func(inventory.Host) bool) {
	s.repair = nil
	if canSpare != nil {
		s.repair = &repair{canSpare: canSpare, whole: s, sessions: []*Session{s}}
	}
}

func (r *repair) include(subset *Session) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	subset.repair = r
	subset.leaveOut(dropouts(r.whole.LeftOut()))
	r.sessions = append(r.sessions, subset)
}

// leaveOut takes any number of hosts, as long as more than half of the masters remain. A bare one that the run
// goes on without may be no member, so the quorum gates decide about it.
func (r *repair) leaveOut(failed map[string]error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	cluster, before := r.whole.Cluster, r.whole.LeftOut()
	masters := slices.DeleteFunc(cluster.ControlPlanes(), func(ih inventory.Host) bool {
		return before[ih.Name] != nil && slices.Contains(r.whole.Admission().Bare, ih.Name)
	})
	remaining := slices.DeleteFunc(r.whole.Remaining(masters), func(ih inventory.Host) bool { return failed[ih.Name] != nil })
	for name, err := range failed {
		if before[name] != nil {
			continue
		}
		ih, listed := cluster.HostByName(name)
		costsQuorum := ih.Role == inventory.RoleControlPlane && 2*len(remaining) <= len(masters)
		if !listed || heldByOthers(err) || costsQuorum || !r.canSpare(ih) {
			return false
		}
	}
	for _, s := range r.sessions {
		s.leaveOut(failed)
	}
	return true
}

// leaveOut keeps the first reason of each host.
func (s *Session) leaveOut(failed map[string]error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]error{}
	maps.Copy(all, failed)
	maps.Copy(all, s.leftOut)
	s.leftOut = all
}

// SickHosts returns the sorted names of the hosts that the run has left out because they failed.
func (s *Session) SickHosts() []string { return slices.Sorted(maps.Keys(dropouts(s.LeftOut()))) }

// outcome is the error of a run that has finished. It names the hosts that failed, and has their errors' kinds.
func (w Workflow) outcome(s *Session) error {
	failed := dropouts(s.LeftOut())
	if w.CanSpare == nil || len(failed) == 0 {
		return leftOutError(failed)
	}
	return fmt.Errorf("%s has finished, but without %s\nwhy: %w\nrun: ha-install status INVENTORY, which names the repair",
		w.Verb, strings.Join(s.SickHosts(), ", "), gatekeeper.NoRefusal(joinByHost(failed)))
}

// Repairs reports whether the running workflow has CanSpare.
func (s *Session) Repairs() bool { return s.repair != nil }

// CanSpare replaces the workflow's CanSpare from now on, for a repair whose steps need different hosts. In a
// workflow that is a change, it does nothing.
func (s *Session) CanSpare(canSpare func(inventory.Host) bool) {
	if s.repair == nil {
		return
	}
	s.repair.mu.Lock()
	defer s.repair.mu.Unlock()
	s.repair.canSpare = canSpare
}

// withRemedy names the repair for a step that has failed because a host lacks a program. status may pass meanwhile,
// and would only name the interrupted run again.
func (w Workflow) withRemedy(s *Session, err error) error {
	const notFound = 127
	failed, is := errors.AsType[*host.RunError](err)
	if !is || failed.Code != notFound || w.Verb == "apply" || s.Cluster.IsAdopted() {
		return err
	}
	return fmt.Errorf("%w\nrun: ha-install apply INVENTORY, which installs missing programs; then the same command again", err)
}
