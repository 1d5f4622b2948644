package linkprobe

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
)

// wire carries a packet only while the scripts of its sender and its receiver both run.
type wire struct {
	drops     Kind
	sentUntil sync.Map // by token and ID
}

type wiredHost struct {
	host.Reader
	wire        *wire
	startsAfter time.Duration
}

func (h wiredHost) Query(ctx context.Context, argv ...string) (heard []byte, err error) {
	token, orders := argv[3], strings.Fields(argv[5])
	wait, err := time.ParseDuration(argv[4] + "s")
	if err != nil {
		return nil, err
	}
	began := <-time.After(h.startsAfter)
	for _, order := range orders {
		if f := strings.Split(order, ","); len(f) > 1 && Kind(f[1]) != h.wire.drops {
			h.wire.sentUntil.Store(token+f[0], began.Add(wait))
		}
	}
	<-time.After(wait)
	for _, id := range orders {
		if until, sent := h.wire.sentUntil.Load(token + id); sent && until.(time.Time).After(began) {
			heard = fmt.Appendln(heard, id)
		}
	}
	return heard, ctx.Err()
}

func TestAHostThatStartsLateChangesNoResult(t *testing.T) {
	for _, row := range []struct {
		name        string
		overlayPort int
		drops       Kind
		want        string
	}{
		{"a sound link", 8472, "", "[]"},
		{"a closed port", 8472, Overlay, "[udp udp]"},
		{"a small MTU", 8472, Full, "[full full]"},
		{"a small MTU to a balancer", 0, Full, "[full full]"},
	} {
		for _, late := range []time.Duration{0, 3 * time.Second, 15 * time.Second} {
			t.Run(fmt.Sprint(row.name, ", ", late), func(t *testing.T) {
				fakeclock.Run(t, func(t *testing.T) {
					w := &wire{drops: row.drops}
					losses, err := Run(t.Context(), map[string]host.Reader{"a": wiredHost{wire: w}, "b": wiredHost{wire: w, startsAfter: late}}, []Link{
						{From: "a", To: "b", Address: netip.MustParseAddr("192.0.2.2"), MTU: 1500, OverlayPort: row.overlayPort},
						{From: "b", To: "a", Address: netip.MustParseAddr("192.0.2.1"), MTU: 1500, OverlayPort: row.overlayPort},
					})
					var kinds []Kind
					for _, l := range losses {
						kinds = append(kinds, l.Kind)
					}
					if err != nil || fmt.Sprint(kinds) != row.want {
						t.Errorf("lost %s, want %s; error: %v", kinds, row.want, err)
					}
				})
			})
		}
	}
}
