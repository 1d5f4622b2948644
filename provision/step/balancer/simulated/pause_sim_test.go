package simulated

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// Each pause delays the clients, so distance must not cause more of them.
func TestOnePauseCoversTheMoveAtAnyDistance(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	for _, ms := range []int{20, 80, 120, 200, 300, 600} {
		distance := time.Duration(ms) * time.Millisecond
		t.Run(distance.String(), func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				var holds atomic.Int32
				w.Talk("controlplane/pause_api_server.sh", func(h *sim.Host, args []string, in io.Reader, out io.Writer) error {
					return h.Hold(args[1], delayedLines(in, distance, &holds), out)
				})
				ctx := timing.WithLink(w.Begin(t.Context(), nil))
				timing.LinkOf(ctx).Record("cp-1", distance)
				s := session.Connect(ctx, c, "", w.Dial)
				defer s.Close()
				leader := w.Leader()
				ih, _ := c.HostByName(leader)
				w.Latency = distance
				if err := controlplane.MoveLeadershipFrom(ctx, s, ih); err != nil {
					t.Fatal(err)
				}
				if w.Leader() == leader || w.UnpausedTransfers != 0 || holds.Load() != 3 || len(w.Held()) > 0 {
					t.Errorf("leadership moved from %s to %s; writes were at risk %d times; %d pauses of 3 API servers; still paused: %q",
						leader, w.Leader(), w.UnpausedTransfers, holds.Load(), w.Held())
				}
			})
		})
	}
}

// delayedLines delivers each line late, as a long wire does, and counts those that ask for a pause.
func delayedLines(in io.Reader, by time.Duration, holds *atomic.Int32) io.Reader {
	out, late := io.Pipe()
	go func() {
		for lines := bufio.NewScanner(in); lines.Scan(); {
			line := lines.Text()
			if strings.HasPrefix(line, "hold") {
				holds.Add(1)
			}
			time.AfterFunc(by, func() { _, _ = fmt.Fprintln(late, line) })
		}
		time.Sleep(by + time.Millisecond) // the end follows the last line
		_ = late.Close()
	}()
	return out
}
