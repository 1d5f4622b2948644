package cli

import (
	"context"
	"net"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
)

type dialKey struct{}

// WithDial makes the verbs reach their hosts through dial instead of SSH, and probe none from this machine.
// It lets a test run the real command line on simulated hosts.
func WithDial(ctx context.Context, dial session.Dial) context.Context {
	return context.WithValue(ctx, dialKey{}, dial)
}

// Dial returns the way to the hosts.
func Dial(ctx context.Context) session.Dial {
	if dial, given := ctx.Value(dialKey{}).(session.Dial); given {
		return dial
	}
	return session.SSH
}

// LocalDialer returns a session's Operator, which is nil under WithDial.
func LocalDialer(ctx context.Context) kube.Dialer {
	if ctx.Value(dialKey{}) != nil {
		return nil
	}
	return &net.Dialer{}
}
