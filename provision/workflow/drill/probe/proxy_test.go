package probe

import (
	"errors"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/test/helper/proxied"
)

func TestTunnelsIgnoreProxies(t *testing.T) {
	proxied.Run(t, func() {
		for _, config := range []Config{{Kind: LongLived}, {Kind: NewConnection}} {
			config.REST = &rest.Config{Host: "https://" + proxied.Address, Dial: proxied.Tunnel{}.DialContext}
			c, err := newClient(config)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := c.Discovery().ServerVersion(); !errors.Is(err, proxied.ErrDirect) {
				t.Errorf("%s: %v", config.Kind, err)
			}
		}
	})
}
