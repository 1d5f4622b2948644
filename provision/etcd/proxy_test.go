package etcd

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/helper/proxied"
)

// The first connection is dialled outside gRPC, so the test waits for the second.
func TestTunnelsIgnoreProxies(t *testing.T) {
	proxied.Run(t, func() {
		var dials atomic.Int32
		second := make(chan string, 1)
		via := Target{Name: "cp-1", Dial: func(_ context.Context, _, address string) (net.Conn, error) {
			if dials.Add(1) == 2 {
				second <- address
			}
			ours, theirs := net.Pipe()
			return ours, theirs.Close()
		}}
		c, err := connect(t.Context(), "https://"+proxied.Address, via, &tls.Config{})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, _ = c.status(t.Context())
		select {
		case address := <-second:
			if address != proxied.Address {
				t.Errorf("dialled %s", address)
			}
		case <-time.After(time.Minute):
			t.Error("it did not reconnect through the tunnel")
		}
	})
}
