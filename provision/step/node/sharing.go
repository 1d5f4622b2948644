package node

import (
	"context"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/spread"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// ProgramPhase names the phase that brings ha-install itself to the masters of a new cluster, beside their images.
const ProgramPhase = "program"

// sharing is the software that a run's hosts can pass on, and the phases that may still want it.
type sharing struct {
	spread.Run
	mu      sync.Mutex
	waiting map[string]map[string]bool // hosts, by the name of their phase
}

type sharingKey struct{}

func sharingOf(k *Kit) *sharing {
	s, _ := k.renderCache.LoadOrStore(sharingKey{}, &sharing{waiting: map[string]map[string]bool{}})
	return s.(*sharing)
}

// Sharing returns p, which brings software to its host. When the last phase of that name has ended,
// and neither images nor the program are still to come, the hosts stop serving each other. If the run
// ends earlier, they stop with its lock.
func Sharing(k *Kit, p phase.Phase) phase.Phase {
	s, done, do := sharingOf(k), p.Done, p.Do
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting[p.Name] == nil {
		s.waiting[p.Name] = map[string]bool{}
	}
	s.waiting[p.Name][p.Host] = true
	p.Done = func(ctx context.Context) (bool, error) {
		is, err := done(ctx)
		if is && err == nil {
			s.ended(ctx, p)
		}
		return is, err
	}
	p.Do = func(ctx context.Context) error {
		defer s.ended(ctx, p)
		return do(ctx)
	}
	return p
}

func (s *sharing) ended(ctx context.Context, p phase.Phase) {
	s.mu.Lock()
	last := s.waiting[p.Name][p.Host]
	delete(s.waiting[p.Name], p.Host)
	last = last && len(s.waiting[p.Name])+len(s.waiting[imagesPhase])+len(s.waiting[ProgramPhase]) == 0
	s.mu.Unlock()
	if last {
		_ = phase.Nudge(ctx, func(ctx context.Context) error { s.Close(ctx); return nil }) // else they stop with the lock
	}
}

// othersWait reports whether a running phase has yet to end on another host.
func (s *sharing) othersWait(phaseName string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.waiting[phaseName]) > 1
}

// RunsEtcd reports whether the survey found that a host is a master in service.
func RunsEtcd(k *Kit, ih inventory.Host) bool {
	f := k.Facts[ih.Name]
	return ih.Role == inventory.RoleControlPlane && (f.Marker.Established || f.Node)
}

// SoftwareHost returns the connection to a host for a phase of Sharing. Its host.UploadAll takes
// files from other hosts where it can, but never a secret. runsEtcd slows those transfers down.
func SoftwareHost(k *Kit, ih inventory.Host, runsEtcd bool) (host.Host, error) {
	h, err := k.Host(ih.Name)
	if err != nil {
		return nil, err
	}
	return softwareHost{h, sharingOf(k), spread.Member{Host: h, Address: ih.IP().String(), RunsEtcd: runsEtcd}}, nil
}

type softwareHost struct {
	host.Host
	sharing *sharing
	member  spread.Member
}

func (h softwareHost) UploadAll(ctx context.Context, files []host.File) ([]string, error) {
	return h.sharing.Upload(ctx, h.member, files)
}
