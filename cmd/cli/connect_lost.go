package cli

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

// lostPatience is how long a host that was declared lost may stay silent after a master has logged in.
const lostPatience = 2 * time.Second

var errStaysSilent = errors.New("it was declared lost, and has not answered")

// pastLost wraps dial so that it does not wait out the timeout of hosts that were declared lost, while the API is
// down. A host that is only slow is safe: a recovery probes its ports from all others, and then refuses.
func pastLost(lost []string, dial session.Dial) session.Dial {
	overdue := make(chan struct{})
	startClock := sync.OnceFunc(func() { time.AfterFunc(lostPatience, func() { close(overdue) }) })
	return func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, baseDir string) (host.Host, error) {
		if slices.Contains(lost, ih.Name) {
			return dialUnlessSilent(ctx, ih, overdue, func(ctx context.Context) (host.Host, error) { return dial(ctx, c, ih, baseDir) })
		}
		h, err := dial(ctx, c, ih, baseDir)
		if err == nil && ih.Role == inventory.RoleControlPlane {
			startClock()
		}
		return h, err
	}
}

// dialUnlessSilent abandons a dial instead of cancelling it, because it may be opening a bastion that others share.
func dialUnlessSilent(ctx context.Context, ih inventory.Host, overdue <-chan struct{}, dial func(context.Context) (host.Host, error)) (host.Host, error) {
	var h host.Host
	var err error
	greeted, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		h, err = dial(host.WhenGreeted(ctx, sync.OnceFunc(func() { close(greeted) })))
	}()
	select {
	case <-ended:
	case <-greeted:
		<-ended
	case <-overdue:
		go func() {
			<-ended
			if err == nil {
				_ = h.Close() // nothing has used it
			}
		}()
		return nil, &host.UnreachableError{Host: ih.Name, Address: ih.Address, Err: errStaysSilent}
	}
	return h, err
}
