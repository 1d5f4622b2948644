package snapshot

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
)

// awaitOwnSecond delays the backup by at most a second. A backup is named after the second in which
// it begins, and the masters send their copies to the same places as the operator does. Neither sees
// the other's draft, so scheduled backups take the even seconds, and others with copies the odd ones.
func (b *job) awaitOwnSecond(ctx context.Context) error {
	shared := b.options.Scheduled || len(b.options.Copies.To) > 0
	even := b.began.Unix()%2 == 0
	if !shared || even == b.options.Scheduled {
		return nil
	}
	b.began = b.began.Add(time.Second - time.Duration(b.began.Nanosecond()))
	if !b.locked { // a change does not wait: its backup only takes the next second's name
		phase.Pause(ctx, time.Until(b.began))
	}
	return ctx.Err()
}
