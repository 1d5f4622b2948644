package controlplane

import (
	"context"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// requireSpaceToJoin leaves a small database to preflight, which asks every new master for more.
func requireSpaceToJoin(ctx context.Context, s *session.Session, ih inventory.Host, v quorum.Verdict) error {
	size := v.LargestDatabase()
	if size <= etcd.SmallDatabase {
		return nil
	}
	return requireSpace(ctx, s, ih, diskspace.ForJoin(size), "a new member receives the leader's whole database")
}

// awaitDatabase waits until a learner has fetched and loaded the database. A restart before that would throw
// away what it has fetched.
func awaitDatabase(ctx context.Context, s *session.Session, ih inventory.Host) error {
	waiting, cancel := phase.WithStallTimeout(ctx, promoteBudget, timing.SurveyTrips)
	defer cancel()
	serves := gate.UnlessCrashing(s, ih, time.Now(), gate.EtcdServes(s, ih))
	serves.Name, serves.Every = "etcd on "+ih.Name+" to get the database", time.Second
	err := phase.Wait(waiting, serves)
	if err == nil || ctx.Err() != nil || waiting.Err() == nil {
		return err
	}
	return fmt.Errorf("%w\nrun: check the disk of %s, and that the other masters reach its port 2380; then the same command again", err, ih.Name)
}

// progressSample is how long worthKeeping watches a learner.
const progressSample = 10 * time.Second

// worthKeeping reports whether the learner of a failed join has a large database, or is getting it.
func worthKeeping(ctx context.Context, s *session.Session, ih inventory.Host, found joinFacts) bool {
	if found.action() != joinPromote || found.verdict.LargestDatabase() <= etcd.SmallDatabase {
		return false
	}
	if found.member.Healthy {
		return true
	}
	measure := gate.Loading(s, ih)
	before, err := measure(ctx)
	if err != nil || !phase.Pause(ctx, progressSample) {
		return true // what was not seen to stall is not thrown away
	}
	after, err := measure(ctx)
	return err != nil || after.What != before.What || after.Done > before.Done
}
