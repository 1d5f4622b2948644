package gate

import (
	"context"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// LeadersElected checks that each component has a leader on one of the masters.
func LeadersElected(s *session.Session) phase.Check {
	return LeadersRenewedWithin(s, timing.LeaseStale)
}

// LeadersRenewedWithin checks for live leaders, since a dead one still holds its lease. Each
// must have renewed within the given time or, in case of clock skew, between two polls.
func LeadersRenewedWithin(s *session.Session, within time.Duration) phase.Check {
	renewed := map[string]time.Time{} // renewal times at the first poll
	return phase.Check{Name: "controller-manager and scheduler to have leaders", Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		leaders, err := client.Elected(ctx)
		if err != nil {
			return err
		}
		for _, l := range leaders {
			if _, ok := s.MasterByHostname(ctx, l.Node); !ok {
				return fmt.Errorf("%s is led by %s, which matches no master's name or hostname", l.Component, l.Node)
			}
			first, looked := renewed[l.Component]
			if !looked {
				renewed[l.Component] = l.Renewed
			}
			if age := l.Age.Duration(); age > within && (!looked || l.Renewed.Equal(first)) {
				return fmt.Errorf("%s: last leader %s has not renewed for %s, by the clock of this machine", l.Component, l.Node, age.Round(time.Second))
			}
		}
		clear(renewed) // the next use starts afresh
		return nil
	})}
}

// LeadersBeforeJoin blocks joins while all controller-managers or all schedulers are down,
// because nothing would approve the new Nodes. One that has just died still holds its lease.
func LeadersBeforeJoin(s *session.Session) phase.Check {
	led := LeadersRenewedWithin(s, timing.LeaseRenewalWindow)
	return phase.Check{Name: led.Name, Run: func(ctx context.Context) error {
		waiting, cancel := timing.WithTimeout(ctx, timing.LeaderTakeoverTimeout, timing.SurveyTrips)
		defer cancel()
		if err := phase.Wait(waiting, led); err != nil {
			return phase.Final(&NoLeaderError{err})
		}
		return nil
	}}
}

// NoLeaderError reports that every controller-manager or every scheduler is down.
type NoLeaderError struct{ Err error }

func (e *NoLeaderError) Error() string {
	return "no host can join: a component of the control plane runs on no master\nwhy: " + e.Err.Error() +
		"\nrun: ha-install status INVENTORY, which shows the component on each master"
}

func (e *NoLeaderError) Unwrap() error { return e.Err }
