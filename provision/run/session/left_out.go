package session

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// workersPerDropout limits the workers left out to one in ten. More failures than that suggest a
// common cause, which would also hit the others.
const workersPerDropout = 10

// AllowDropouts lets the workflow go on without a few bad workers, starting with the unreachable ones.
func (s *Session) AllowDropouts() {
	s.maxLeftOut = len(s.Cluster.Workers()) / workersPerDropout
	s.LeaveOut(s.down)
}

// EndDropouts makes the next failure of a worker end the workflow. Those that are left out stay so.
func (s *Session) EndDropouts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.maxLeftOut = 0
}

// ErrLeftOutByName is why a worker is left out that the operator named. It does not fail the run.
var ErrLeftOutByName = errors.New("left out by --leave-out")

// LeaveOutByName lets the workflow go on without these workers, whether they answer or not.
func (s *Session) LeaveOutByName(workers []string) error {
	named := map[string]error{}
	for _, name := range workers {
		if ih, _ := s.Cluster.HostByName(name); ih.Role != inventory.RoleWorker {
			return fmt.Errorf("cannot leave out %s: it is not a worker of the inventory", name)
		}
		named[name] = ErrLeftOutByName
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(named, s.leftOut)
	s.leftOut, s.maxLeftOut = named, max(s.maxLeftOut, len(named))
	return nil
}

// dropouts returns those of the left-out hosts that the operator did not name.
func dropouts(leftOut map[string]error) map[string]error {
	failed := maps.Clone(leftOut)
	maps.DeleteFunc(failed, func(_ string, why error) bool { return errors.Is(why, ErrLeftOutByName) })
	return failed
}

// LeaveOut implements phase.Dropouts. A worker that another operation holds is never left out.
func (s *Session) LeaveOut(failed map[string]error) bool {
	if s.repair != nil {
		return s.repair.leaveOut(failed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]error{}
	for name, err := range failed {
		ih, _ := s.Cluster.HostByName(name)
		if s.leftOut[name] == nil && (ih.Role != inventory.RoleWorker || heldByOthers(err)) {
			return false
		}
		all[name] = err
	}
	maps.Copy(all, s.leftOut) // the first reason stays
	if len(all) > len(s.leftOut) && len(all) > s.maxLeftOut {
		return false
	}
	s.leftOut = all
	return true
}

func heldByOthers(err error) bool {
	return errors.As(err, new(*host.BusyError)) || errors.As(err, new(*host.WorkingError)) || errors.As(err, new(*host.FencedError))
}

// LeftOut implements phase.Dropouts. The caller must not change the map.
func (s *Session) LeftOut() map[string]error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leftOut
}

// Remaining returns the hosts that are not left out.
func (s *Session) Remaining(hosts []inventory.Host) []inventory.Host {
	leftOut := s.LeftOut()
	return slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return leftOut[ih.Name] != nil })
}

// EachOrLeaveOut is Each, but leaves the workers that fail out if it may.
func (s *Session) EachOrLeaveOut(ctx context.Context, hosts []inventory.Host, f func(context.Context, inventory.Host, host.Host) error) error {
	failed := s.each(ctx, hosts, f)
	if ctx.Err() == nil && s.LeaveOut(failed) {
		return nil
	}
	return joinByHost(failed)
}

// RequireNoneLeftOut returns an error that names each left-out host, and has its error's kind.
func (s *Session) RequireNoneLeftOut() error { return leftOutError(s.LeftOut()) }

func leftOutError(leftOut map[string]error) error {
	if len(leftOut) == 0 {
		return nil
	}
	return fmt.Errorf("left out %s\nwhy: %w\nrun: fix that, then the same command again",
		strings.Join(slices.Sorted(maps.Keys(leftOut)), ", "), joinByHost(leftOut))
}

// joinByHost joins errors in the order of their hosts' names.
func joinByHost(failed map[string]error) error {
	var all []error
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		all = append(all, failure.OnHost(name, failed[name]))
	}
	return phase.Join(all...)
}
