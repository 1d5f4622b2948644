package scenario

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/status"
	"github.com/ha-install/ha-install/test/sim"
)

// Month is how soon a certificate is due in the tests.
const Month = 30 * 24 * time.Hour

func CertificatesOf(ctx context.Context, w *sim.World, c *inventory.Cluster, away ...string) status.Certificates {
	ctx = w.Begin(ctx, nil)
	site := session.Connect(ctx, c, "", func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, base string) (host.Host, error) {
		if slices.Contains(away, ih.Name) {
			return nil, &host.UnreachableError{Host: ih.Name, Address: ih.Address, Err: context.DeadlineExceeded}
		}
		return w.Dial(ctx, c, ih, base)
	})
	defer site.Close()
	return status.CollectCertificates(ctx, site, Month)
}
