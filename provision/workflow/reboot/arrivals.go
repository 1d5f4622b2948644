package reboot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
)

// stragglerPatience is how long the Nodes that work wait for the next one. Waiting keeps the pods from
// crowding onto the first hosts, but nobody knows whether the last one will ever work.
const stragglerPatience = 25 * time.Second

// arrivals follows the proofs of a start, which run side by side, and says when the Nodes may take pods.
type arrivals struct {
	*session.Session

	mu     sync.Mutex
	proven map[string]bool // by host; false for one that has failed for good
	last   time.Time       // when the last host was proven
}

var errNoMajority = errors.New("too few masters can start")

// follow returns a host's proof, which also ends once most masters have failed.
func (a *arrivals) follow(p phase.Phase) phase.Phase {
	p.Gate = slices.Clone(p.Gate)
	for i := range p.Gate {
		run, isLast := p.Gate[i].Run, i == len(p.Gate)-1
		p.Gate[i].Run = func(ctx context.Context) error {
			err := run(ctx)
			switch {
			case err == nil && isLast:
				a.note(p.Host, true)
			case errors.Is(err, failure.ErrCrash):
				a.note(p.Host, false)
			case err != nil && a.lacksMajority():
				return phase.Final(errNoMajority)
			}
			return err
		}
	}
	return p
}

func (a *arrivals) note(name string, proven bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.proven[name] = proven
	if proven {
		a.last = time.Now()
	}
}

// split sorts those of the hosts that the run has not left out. The failed ones are in neither list.
func (a *arrivals) split(hosts []inventory.Host) (proven, awaited []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, ih := range a.Remaining(hosts) {
		if works, known := a.proven[ih.Name]; works {
			proven = append(proven, ih.Name)
		} else if !known {
			awaited = append(awaited, ih.Name)
		}
	}
	return proven, awaited
}

// lacksMajority reports whether masters have failed, and at most half of all are left.
func (a *arrivals) lacksMajority() bool {
	masters := a.Cluster.ControlPlanes()
	proven, awaited := a.split(masters)
	left := len(proven) + len(awaited)
	return left < len(a.Remaining(masters)) && 2*left <= len(masters)
}

// enough passes when every Node is proven or has failed, or when a master works and the rest is long in coming.
func (a *arrivals) enough() phase.Check {
	return phase.Check{Name: "the Nodes", Run: func(ctx context.Context) error {
		if a.lacksMajority() {
			return phase.Final(errNoMajority)
		}
		masters, _ := a.split(a.Cluster.ControlPlanes())
		_, awaited := a.split(a.Cluster.Nodes())
		switch names := strings.Join(awaited, ", "); {
		case len(awaited) == 0:
			return nil
		case len(masters) > 0 && a.quietFor() >= stragglerPatience:
			phase.Tell(ctx, "the other Nodes take pods without waiting for "+names)
			return nil
		default:
			return fmt.Errorf("not proven yet: %s", names)
		}
	}}
}

func (a *arrivals) quietFor() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return time.Since(a.last)
}
