package status

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/report/status/advise"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/provision/report/status/read"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// Collect probes everything in parallel and changes nothing. It never fails: missing
// answers are part of the result. It waits a limited time for hosts that are still
// connecting, while it queries the others.
func Collect(ctx context.Context, s *session.Session) Status {
	began := s.RoundStart()
	seen := read.Cluster(ctx, s, began)
	took := time.Since(began)
	st := Of(s.Cluster.Metadata.Name, seen)
	st.Took = units.Seconds(took.Round(time.Millisecond))
	return st
}

// CollectPatiently is Collect, with a longer second round if the first one found no fault but late answers.
// Busy hosts are then no false alarm, and a real fault is still reported at once. It tells waiting that round's limit.
func CollectPatiently(ctx context.Context, s *session.Session, waiting func(time.Duration)) Status {
	first := Collect(ctx, s)
	if !first.lacksOnlyTime() || ctx.Err() != nil {
		return first
	}
	limit := timing.SecondRound * s.ScaleTimeout(timing.StatusBudget)
	waiting(limit)
	s.SetStatusBudget(limit)
	second := Collect(ctx, s)
	second.Took += first.Took
	return second
}

func (st Status) lacksOnlyTime() bool {
	isFault := func(c Cause) bool { return !facts.AsksForTime(c.command) }
	return len(st.Causes) > 0 && !slices.ContainsFunc(st.Causes, isFault)
}

// Of judges what a round has seen.
func Of(cluster string, seen facts.Cluster) Status {
	st := publish(seen)
	st.Schema, st.Cluster = Schema, cluster
	st.Evaluate()
	return st
}

// Evaluate derives State, Operations, Causes, Problems, Warnings and Thresholds from the
// observed facts. It is deterministic.
func (st *Status) Evaluate() {
	seen := st.facts()
	v := judge.Cluster(seen)
	st.State, st.Operations, st.Zones = v.State, v.Operations, v.Zones
	st.Problems, st.Warnings, st.Thresholds = v.Problems, v.Warnings, v.Crossed
	st.Backups, st.ChangeLog = v.Backups, v.ChangeLog
	st.MovedAside = movedAside(seen)
	st.Causes = each(advise.Causes(seen, v), publishCause)
	for _, h := range st.Hosts {
		if h.Renewal != nil {
			h.Renewal.Trouble = v.RenewalTrouble[h.Name]
		}
	}
	st.Unfinished, st.Superseded, st.Unapplied = nil, seen.Found.Superseded, seen.Found.Unapplied
	for _, f := range seen.Found.Findings {
		if f.State.Unfinished() {
			st.Unfinished = append(st.Unfinished, Unfinished{f.State.String(), f.Text, f.Command.String(), f.Command})
		}
	}
}
