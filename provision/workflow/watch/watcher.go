package watch

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/base/alert"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/templates"
)

// Period is the time from one round to the next.
const Period = 10 * time.Second

const (
	// aloneAfter keeps a master from sending by itself after a single failed read, as during an election.
	aloneAfter = Period * 3 / 2
	// returnTime is how long an operation may take to lock a master again that it has rebooted.
	returnTime = 5 * time.Minute
)

// Options are what a watcher works with.
type Options struct {
	Config    templates.AlertsConfig
	Receivers []templates.AlertReceiver
	Master    Master
	// IsTrial reports whether the cluster is a trial restore. That sends nothing, because the receivers are production's.
	IsTrial func(context.Context) (bool, error)
	// Fence closes or opens the API server's port at this master's address. If it is nil, the port stays open.
	Fence func(ctx context.Context, address string, closed bool) error
	// Tell gets a line for each delivery, and for each new failure.
	Tell func(string)

	// Overrides for tests; leave them zero on a real master.
	Root    string        // prefix for the files that the watcher writes
	Targets []etcd.Target // only this master's has Dial and TLS
	Send    func(context.Context, templates.AlertReceiver, alert.Message) error
}

// Watcher is one master's watcher. Only Status may be called beside a round.
type Watcher struct {
	observer
	shared  shared
	tracker alert.Tracker
	saved   saved
	courier courier

	report    report
	others    map[string]report
	sharedAt  time.Time // when it last read the board, or began
	lockedAt  time.Time
	returning time.Time // until then, the operation that ran before this process counts as running

	trialAsked bool
	files      fileState

	mu       sync.Mutex
	last     *facts.Cluster
	serveErr error
}

// New returns a watcher that goes on where the last one on this master has ended.
func New(o Options, now time.Time) *Watcher {
	w := &Watcher{observer: observer{Options: o}, shared: shared{self: o.Config.Host}, sharedAt: now, courier: newCourier(o)}
	if w.saved = w.load(now); w.saved.Planned {
		w.returning = now.Add(returnTime)
	}
	return w
}

// Run watches until ctx ends. It calls alive after each round.
func (w *Watcher) Run(ctx context.Context, alive func()) {
	defer w.Close(ctx)
	rounds := time.NewTicker(Period)
	defer rounds.Stop()
	for {
		w.Round(ctx, time.Now())
		alive()
		select {
		case <-ctx.Done():
			return
		case <-rounds.C:
		}
	}
}

// Close lets the next master send at once, and ends all connections.
func (w *Watcher) Close(ctx context.Context) {
	w.openFence(ctx)
	w.shared.resign(ctx)
	w.shared.disconnect()
	w.nodes.stop()
	w.closeEtcd()
}

// Round looks, decides, and sends what is due. ctx must outlast it, for the watch of the Nodes.
func (w *Watcher) Round(ctx context.Context, now time.Time) {
	j := judgeSight(w.look(ctx, now, w.others))
	if ctx.Err() != nil { // all that it has seen is its own end
		return
	}
	w.keepFence(ctx, j.Quorum)
	w.publish(&j.Cluster)
	w.updateReport(j)
	if why := w.whyResting(ctx, j); why != "" {
		w.shared.resign(ctx)
		w.save(now, why)
		return
	}
	b, err := w.exchange(ctx, j)
	shared := err == nil
	if w.others = b.others; shared {
		w.sharedAt = now
		w.saved.Ledger.Merge(b.ledger)
	}
	sends, role := w.role(b, shared, now)
	reports := map[string]report{j.self: w.report}
	maps.Copy(reports, b.others)
	view := j.view(reports, shared)
	if changes := w.tracker.Decide(view, w.saved.Ledger); sends {
		w.saved.Ledger.Record(changes, w.courier.names())
	}
	delivered := w.courier.deliver(ctx, w.saved.Ledger, view, sends)
	w.saved.Ledger.Prune(now)
	w.save(now, role)
	if shared {
		_ = w.shared.store(ctx, b, w.saved.Ledger) // the file has it, and the next round tries again
	}
	if !delivered && b.sender == j.self && len(b.others) > 0 { // another master may reach that receiver
		w.shared.resign(ctx)
	}
}

func (w *Watcher) exchange(ctx context.Context, j *judged) (board, error) {
	if err := w.shared.connect(ctx, w.targets, j.Quorum); err != nil {
		return board{}, err
	}
	return w.shared.exchange(ctx, w.report)
}

// role says whether this master sends, and why.
func (w *Watcher) role(b board, shared bool, now time.Time) (sends bool, why string) {
	switch {
	case !shared:
		return now.Sub(w.sharedAt) >= aloneAfter, "it sends by itself, because it cannot read etcd"
	case b.sender == "":
		return true, "it sends by itself, because etcd accepts no writes"
	}
	return b.sender == w.Config.Host, b.sender + " sends"
}

// updateReport judges the master's own facts only while they are new, because their ages count.
func (w *Watcher) updateReport(j *judged) {
	if j.ownIsNew {
		backups := j.verdict.Backups
		w.report = report{
			Faults: j.ownFaults(w.own), Partial: len(w.own.Unchecked) > 0 || !j.Quorum.State.HasQuorum(),
			Protects: backups != nil && backups.Places[0].Fault == "", Release: w.own.Files.Version(),
		}
	}
	isBack := j.Quorum.State.HasQuorum() && !slices.ContainsFunc(j.Hosts, func(h facts.Host) bool { return j.masterSymptom(h) != "" })
	if j.locked || isBack {
		w.returning = time.Time{}
	}
	if j.locked {
		w.lockedAt = j.At
	}
	w.saved.Planned = j.At.Sub(w.lockedAt) < minutely // a host that shuts down may lose its lock first
	w.report.Planned = j.locked || j.At.Before(w.returning) || j.Found.Has(gatekeeper.Shutdown)
}

// whyResting says why this master neither reports nor sends, or is "".
func (w *Watcher) whyResting(ctx context.Context, j *judged) string {
	own, _ := j.Member(j.self)
	if own.Healthy && (j.ownIsNew || !w.trialAsked) {
		if trial, err := w.IsTrial(ctx); err == nil {
			w.saved.Trial, w.trialAsked = trial, true
		}
	}
	switch {
	case w.saved.Trial:
		return "it sends nothing, because the cluster is a trial restore"
	case j.OutOfService(j.self):
		return "it sends nothing, because it is out of service"
	case j.Quorum.Proven && own.Role == quorum.NoRole && j.Quorum.State != quorum.Split:
		return "it sends nothing, because it is not a member of etcd"
	}
	return ""
}

func (w *Watcher) publish(c *facts.Cluster) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = c
}

// Status calls use with what the last round has seen. It reports false before the first round.
func (w *Watcher) Status(use func(status.Status)) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.last != nil {
		use(status.Of(w.Config.Cluster, *w.last))
	}
	return w.last != nil
}
