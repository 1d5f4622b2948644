package liveness

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

// witness is a host to which only one address answers.
type witness struct {
	host.Host
	answers string
}

func (w witness) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	if address == w.answers {
		return nil, syscall.ECONNREFUSED
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestLostHostsShareOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &inventory.Cluster{Spec: inventory.Spec{Hosts: []inventory.Host{{Name: "cp-1", Address: "192.0.2.1"}}}}
		s := session.Connect(t.Context(), cluster, "", func(context.Context, *inventory.Cluster, inventory.Host, string) (host.Host, error) {
			return witness{answers: "192.0.2.3:2379"}, nil
		})
		began := time.Now()
		err := RequireDead(t.Context(), s, []inventory.Host{
			{Name: "cp-2", InternalAddress: "192.0.2.2"}, {Name: "cp-3", InternalAddress: "192.0.2.3"}, {Name: "lb-1", InternalAddress: "192.0.2.4"},
		})
		var alive *AliveError
		if !errors.As(err, &alive) || alive.Host != "cp-3" {
			t.Errorf("got %v, want that cp-3 is alive", err)
		}
		if took := time.Since(began); took != dialTimeout {
			t.Errorf("the probes took %s on the fake clock, want %s", took, dialTimeout)
		}
	})
}
