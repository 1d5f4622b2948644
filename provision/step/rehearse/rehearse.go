// Package rehearse asks a cluster, before a verb's first change, what would stop that verb later.
// It only reads, and makes dry runs.
package rehearse

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/comeback"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/templates/timing"
)

// Work is what a run is about to do. A rehearsal refuses only what would stop this work, and warns
// of the rest. The zero Work is never refused, which suits repairs.
type Work struct {
	// Ready are the nodes that must be ready and run their kubelet. Omit those that the run repairs.
	Ready []string
	// MayLeaveOut means that the verb has the flag --leave-out.
	MayLeaveOut bool
	// Drains are the Nodes that Drainer will drain.
	Drains  []string
	Drainer *cordon.Drainer
	// ForGood means that the drained Nodes do not return.
	ForGood bool
	// Daemons are the DaemonSets that the run rolls.
	Daemons []types.NamespacedName
	// ConfigMaps means that the run writes ConfigMaps of kube-system.
	ConfigMaps bool
	// Restarts means that the run restarts API servers.
	Restarts bool
	// Checks are the verb's own. They run beside the others, and their errors are reported with them.
	Checks []phase.Check
}

func (w Work) needsAPI() bool { return len(w.Ready)+len(w.Drains)+len(w.Daemons) > 0 || w.ConfigMaps }

const (
	// answerWithin is how long a round of questions may go without an answer. A webhook that hangs takes 10 s.
	answerWithin = time.Minute
	// warnWithin bounds a round that can only warn, so that a dead API does not delay a repair.
	warnWithin = 10 * time.Second
	// passWithin is how long we wait for a finding that may pass, such as a Node that has just booted.
	passWithin = 15 * time.Second
	askEvery   = time.Second
	// requestsAtOnce bounds the requests of one question.
	requestsAtOnce = 32
)

// Phase returns the phase "rehearse". It must precede every change, or a plan skips it.
func Phase(s *session.Session, w Work) phase.Phase {
	var first time.Time
	var tried trialCount
	check := phase.Check{Name: "the rehearsal", Every: askEvery, Run: func(ctx context.Context) error {
		if first.IsZero() {
			first = time.Now()
		}
		found := ask(ctx, s, w, &tried)
		err := found.refusal()
		if err != nil && found.mayPass() && time.Since(first) < passWithin {
			return err
		}
		if warnings := found.warnings(); warnings != "" {
			phase.Tell(ctx, warnings)
		}
		return phase.Final(err)
	}}
	return phase.Phase{Name: "rehearse", Gate: []phase.Check{phase.Tracked(check, tried.measure)}, GateTimeout: passWithin + answerWithin}
}

// trialCount counts the dry runs of a round, whose number grows with the workloads.
type trialCount struct{ answered, all atomic.Int64 }

func (t *trialCount) measure(context.Context) (phase.Measure, error) {
	answered, all := t.answered.Load(), t.all.Load()
	if answered == all {
		return phase.Measure{}, nil
	}
	return phase.Measure{What: "the API server answers dry runs", Done: answered, Total: all, Items: true}, nil
}

// finding is a warning or a refusal.
type finding struct {
	warning string
	refusal error
	mayPass bool // the refusal's cause often ends by itself
}

// refuseIf returns a refusal, or the warning in its place.
func refuseIf(stops bool, refusal error, warning string) finding {
	if stops {
		return finding{refusal: refusal}
	}
	return finding{warning: warning}
}

type findings []finding

func (all findings) refusal() error {
	var errs []error
	for _, f := range all {
		errs = append(errs, f.refusal)
	}
	return phase.Join(errs...)
}

func (all findings) mayPass() bool {
	return !slices.ContainsFunc(all, func(f finding) bool { return f.refusal != nil && !f.mayPass })
}

func (all findings) warnings() string {
	var lines []string
	for _, f := range all {
		if f.warning != "" {
			lines = append(lines, "warning: "+f.warning)
		}
	}
	return strings.Join(lines, "\n")
}

// rehearsal is one round of questions.
type rehearsal struct {
	Work
	session *session.Session
	client  *kube.Client
	counted *trialCount
	// The answers that several questions need. Each is read once.
	cluster func() (clusterNodes, error)
	stopped func() map[string]bool
}

// question returns what it found, and an error if it could not ask everything.
type question struct {
	about  string
	needed bool // the work is not safe without the answer
	ask    func(context.Context) (findings, error)
}

func ask(ctx context.Context, s *session.Session, w Work, tried *trialCount) findings {
	if w.Restarts {
		w.Checks = append(slices.Clone(w.Checks), comeback.CheckAll(s))
	}
	limit := warnWithin
	if w.needsAPI() || len(w.Checks) > 0 {
		limit = answerWithin
	}
	ctx, cancel := phase.WithStallTimeout(ctx, limit, timing.SurveyTrips)
	defer cancel()
	var questions []question
	for _, c := range w.Checks {
		questions = append(questions, question{ask: func(ctx context.Context) (findings, error) { return findings{{refusal: c.Run(ctx)}}, nil }})
	}
	client, err := s.AnyAPI(ctx)
	if err != nil {
		if w.needsAPI() {
			if v := s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}); !v.State.HasQuorum() {
				err = unhealthy(v.State, "no API server is ready")
			}
		}
		return append(askAll(ctx, questions), unanswered(question{about: "the cluster", needed: w.needsAPI()}, err))
	}
	r := &rehearsal{Work: w, session: s, client: client, counted: tried}
	r.cluster = sync.OnceValues(func() (clusterNodes, error) { return session.FetchNodes(ctx, s) })
	r.stopped = sync.OnceValue(func() map[string]bool { return r.stoppedKubelets(ctx) })
	return askAll(ctx, append(questions,
		question{"the Nodes", len(w.Ready) > 0, r.nodes},
		question{"the pods to evict", true, r.drains},
		question{"disruption budgets", false, r.budgets},
		question{"the objects to write", true, r.writes},
		question{"admission webhooks", false, r.webhooks},
		question{"aggregated APIs", false, r.aggregatedAPIs},
	))
}

// askAll asks all questions at once. The findings keep their order.
func askAll(ctx context.Context, questions []question) findings {
	found, _ := parallel.Try(requestsAtOnce, questions, func(q question) (findings, error) {
		found, err := q.ask(ctx)
		if err != nil {
			found = append(found, unanswered(q, err))
		}
		return found, nil
	})
	return slices.Concat(found...)
}

func unanswered(q question, err error) finding {
	err = fmt.Errorf("could not check %s: %w", q.about, err)
	f := refuseIf(q.needed, err, err.Error())
	f.mayPass = true
	return f
}
