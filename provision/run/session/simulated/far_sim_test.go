package simulated

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

type idleHost struct{ host.Host }

func (idleHost) Close() error { return nil }

func TestWaitsFollowTheLink(t *testing.T) {
	const ms, never = time.Millisecond, time.Hour
	type login struct{ greets, ends time.Duration }
	quick, slow, dead := login{ms, 50 * ms}, login{600 * ms, 6000 * ms}, login{never, never}
	for _, row := range []struct {
		name                        string
		roundTrip, bastion, timeout time.Duration
		others, cp2                 login
		up                          bool
		known, deadline             time.Duration // cp-2's state; a budget of status
	}{
		{name: "nearby nothing grows", others: quick, cp2: quick, up: true, known: 50 * ms, deadline: 4500 * ms},
		{name: "nearby a dead host is found as soon as ever", others: quick, cp2: dead, known: 1300 * ms, deadline: 4500 * ms},
		{name: "one login takes 3 s", others: quick, cp2: login{ms, 3000 * ms}, up: true, known: 3000 * ms, deadline: 6500 * ms},
		{name: "a host hangs after its banner", others: quick, cp2: login{ms, never}, known: 8000 * ms, deadline: 11500 * ms},
		{name: "slow logins far away", roundTrip: 300 * ms, others: slow, cp2: slow, up: true, known: 6000 * ms, deadline: 21500 * ms},
		{name: "a dead host far away adds no wait", roundTrip: 300 * ms, others: slow, cp2: dead, known: 6000 * ms, deadline: 21500 * ms},
		{name: "a slow bastion silences no host", roundTrip: 300 * ms, bastion: 5000 * ms, others: slow, cp2: slow, up: true, known: 11000 * ms, deadline: 26500 * ms},
		{name: "a given timeout holds", roundTrip: 300 * ms, timeout: 4500 * ms, others: slow, cp2: slow, known: 2500 * ms, deadline: 4500 * ms},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := timing.WithLink(t.Context())
				timing.LinkOf(ctx).Record("cp-1", row.roundTrip)
				if row.bastion > 0 {
					time.AfterFunc(row.bastion, timing.LinkOf(ctx).BastionGreeted())
				}
				dial := func(ctx context.Context, _ *inventory.Cluster, ih inventory.Host, _ string) (host.Host, error) {
					l := row.others
					if ih.Name == "cp-2" {
						l = row.cp2
					}
					defer time.AfterFunc(row.bastion+l.greets, func() { host.Greeted(ctx) }).Stop()
					select {
					case <-time.After(row.bastion + l.ends):
						return idleHost{}, nil
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				}
				s := session.ConnectWithin(ctx, clusters.Prod(), "", dial, row.timeout)
				began := s.RoundStart()
				if _, err := s.Host("cp-2"); (err == nil) != row.up || time.Since(began) != row.known {
					t.Errorf("after %s: %v; want up: %t, after %s", time.Since(began), err, row.up, row.known)
				}
				if got := s.RoundDeadline(began, timing.StatusBudget).Sub(began); got != row.deadline {
					t.Errorf("the round may take %s, want %s", got, row.deadline)
				}
			})
		})
	}
}
