package reboot

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

const (
	// clockTolerance is how far apart two clocks may be.
	clockTolerance = time.Minute
	// timeServicePatience is how long the other hosts wait for one whose time service has yet to set its clock.
	timeServicePatience = 20 * time.Second
)

// clocks compares the hosts' clocks with each other. A host whose battery ran flat would reject every
// certificate, and sign wrong ones. This machine's clock runs no part of the cluster, so it only gets a warning.
type clocks struct {
	*session.Session
	began time.Time
	// ahead is how far the hosts' common time is ahead of this machine's.
	ahead time.Duration
}

func (c *clocks) phase() phase.Phase {
	return phase.Phase{Name: "clocks", Gate: []phase.Check{{Name: "the hosts' clocks", Run: c.compare}}}
}

func (c *clocks) compare(ctx context.Context) error {
	if c.began.IsZero() {
		c.began = time.Now()
	}
	offsets, err := session.GatherOrLeaveOut(ctx, c.Session, c.Cluster.Spec.Hosts, readOffset)
	if err != nil {
		return err
	}
	c.ahead = commonOffset(offsets)
	wrong := map[string]error{}
	var all []error
	for _, name := range slices.Sorted(maps.Keys(offsets)) {
		if off := (offsets[name] - c.ahead).Abs(); off > clockTolerance {
			wrong[name] = fmt.Errorf("its clock is %s from those of the other hosts; run there: timedatectl set-ntp true", off.Round(time.Second))
			all = append(all, failure.OnHost(name, wrong[name]))
		}
	}
	waited := c.Planning() || time.Since(c.began) >= timeServicePatience
	if len(wrong) > 0 && (!waited || !c.LeaveOut(wrong)) {
		return phase.Join(all...)
	}
	if off := c.ahead.Abs(); off > clockTolerance {
		phase.Tell(ctx, fmt.Sprintf("warning: the hosts' clocks agree with each other, and are %s from this machine's", off.Round(time.Second)))
	}
	return nil
}

func readOffset(ctx context.Context, _ inventory.Host, h host.Host) (time.Duration, error) {
	out, err := h.Query(ctx, "date", "+%s")
	if err != nil {
		return 0, err
	}
	seconds, err := strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
	return time.Until(time.Unix(seconds, 0)), err
}

// commonOffset returns the offset that the most hosts agree with. In a tie, this machine's clock decides.
func commonOffset(offsets map[string]time.Duration) time.Duration {
	if len(offsets) == 0 {
		return 0
	}
	supporters := func(candidate time.Duration) (n int) {
		for _, offset := range offsets {
			if (offset - candidate).Abs() <= clockTolerance {
				n++
			}
		}
		return n
	}
	return slices.MinFunc(slices.Sorted(maps.Values(offsets)), func(a, b time.Duration) int {
		return cmp.Or(cmp.Compare(supporters(b), supporters(a)), cmp.Compare(a.Abs(), b.Abs()))
	})
}
