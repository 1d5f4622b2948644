package renew

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/window"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/resident"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// Timer is one run of the renewal timer on a master. It changes no other host. It also restarts an API server
// that has run for years, keeps the master's etcd member below its quota, and keeps the ballast.
//
// etcd and the API server read their certificates from disk again while they run, so neither
// restarts, and quorum is never at stake. Only the controller manager and the scheduler do.
// The masters take turns by a lease in etcd. The host's lock keeps out operators, who lock every host.
type Timer struct {
	Config    templates.RenewalConfig
	Operation session.Operation
	State     string // path of the file that records the outcome
	Ballast   string // path of the file that reserves space for a repair; "" keeps none
	resident.Overrides
	// TakeTurn returns a context that ends with the turn, and the function that gives the turn back.
	TakeTurn func(context.Context, resident.Master) (context.Context, func(), error)
	// TakeLongTurn is TakeTurn for a defragmentation.
	TakeLongTurn func(context.Context, resident.Master) (context.Context, func(), error)
}

// LoadTimer reads the configuration of the timer on this master.
func LoadTimer(file string, op session.Operation) (Timer, error) {
	config, err := resident.Load(file, "ha-install apply INVENTORY", validateConfig)
	return Timer{
		Config: config, Operation: op, State: templates.RenewalStatePath, Ballast: templates.BallastPath,
		TakeTurn: turnBy((*schedule.Records).TakeRenewal), TakeLongTurn: turnBy((*schedule.Records).TakeDefragmentation),
	}, err
}

func validateConfig(c templates.RenewalConfig) error {
	for _, hours := range []string{c.Window, c.DefragmentWindow} {
		if _, err := window.Parse(hours); err != nil {
			return err
		}
	}
	if _, err := netip.ParseAddr(c.Address); err != nil || c.Host == "" || c.Lifetime <= 0 {
		return errors.New("it lacks the host, its address or the lifetime")
	}
	return nil
}

func (t Timer) master() resident.Master {
	c := t.Config
	family := inventory.Host{Address: c.Address, InternalAddress: c.Address}.Family()
	return resident.Master{Cluster: c.Cluster, Family: family, Name: c.Host, Address: c.Address, Overrides: t.Overrides}
}

type turnTaker func(*schedule.Records, context.Context, schedule.View) (*schedule.Turn, context.Context, error)

func turnBy(take turnTaker) func(context.Context, resident.Master) (context.Context, func(), error) {
	return func(ctx context.Context, m resident.Master) (context.Context, func(), error) {
		member, err := m.OpenEtcd(ctx)
		if err != nil {
			return nil, nil, err
		}
		turn, working, err := take(member.Records, ctx, member.View)
		if err != nil {
			member.Close()
			return nil, nil, err
		}
		return working, func() { turn.End(ctx); member.Close() }, nil
	}
}

func (t Timer) connect(ctx context.Context) *ownRenewal {
	s, self := t.master().Connect(ctx, t.Operation)
	return &ownRenewal{Session: s, self: self, lifetime: t.Config.Lifetime}
}

// Check verifies that this master could do its work: etcd answers, and for a renewal it has the keys of its CAs.
func (t Timer) Check(ctx context.Context) error {
	r := t.connect(ctx)
	defer r.Close()
	if !t.Config.NoRenewal {
		if _, err := r.plan(ctx); err != nil {
			return err
		}
	}
	member, err := t.master().OpenEtcd(ctx)
	if err == nil {
		member.Close()
	}
	return err
}

// Run renews and defragments what is due, if it is this master's turn. It records the outcomes in the state file.
func (t Timer) Run(ctx context.Context, run *phase.Runner) (outcome string, err error) {
	last, _ := schedule.ReadRenewalState(t.State) // the state is only history
	var now schedule.RenewalState
	if !t.Config.NoRenewal {
		now.State, err = t.renew(ctx, run, last.State)
	}
	now.At = time.Now().UTC()
	now.Since = cmp.Or(last.Since, now.At)
	if now.Err != "" {
		now.FailingSince = cmp.Or(last.FailingSince, now.At)
	}
	now.Defragmentation = last.Defragmentation
	said, failed := t.keepBelowQuota(ctx, run, &now)
	outcome = strings.Trim(now.Outcome+"; "+said, "; ")
	return outcome, errors.Join(err, failed, now.Write(t.State), t.keepBallast(ctx))
}

func (t Timer) renew(ctx context.Context, run *phase.Runner, last schedule.State) (now schedule.State, err error) {
	r := t.connect(ctx)
	defer r.Close()
	now.Outcome, err = t.renewIfDue(ctx, r, run)
	if w, waits := whyWaiting(err); waits { // a failure stays on record until the next attempt
		now.Outcome, now.Err, err = string(w), last.Err, nil
	}
	if err = errors.Join(err, r.obstacles); err != nil {
		now.Err = err.Error()
	}
	return now, err
}

// waiting says why work that is due has to wait. It is no failure.
type waiting string

func (w waiting) Error() string { return string(w) }

// whyWaiting also takes another master's turn, and an operator's lock, for reasons to wait.
func whyWaiting(err error) (waiting, bool) {
	if locked, is := errors.AsType[*session.LockedError](err); is {
		return waiting("waits for " + locked.Holder.String()), true
	}
	if errors.Is(err, schedule.ErrTaken) {
		return "waits for its turn", true
	}
	return errors.AsType[waiting](err)
}

func (t Timer) renewIfDue(ctx context.Context, r *ownRenewal, run *phase.Runner) (string, error) {
	p, err := r.plan(ctx)
	if err != nil {
		return "", err
	}
	if p.need < due {
		return t.restartIfOld(ctx, r, run)
	}
	if err := t.requireTime(ctx, r, p.need); err != nil {
		return "", err
	}
	working, end, err := t.TakeTurn(ctx, t.master())
	switch {
	case err == nil:
		defer end()
	case p.need == urgent: // expired certificates may be why etcd does not answer
		working = ctx
	default:
		return "", err
	}
	if err := r.mayBegin(working, p); err != nil {
		return "", err
	}
	if err := r.workflow(&p).Run(working, r.Session, nil, run); err != nil {
		return "", err
	}
	return p.String(), nil
}

// requireTime waits for the window, and for operators. All that can refuse comes before the lock, because each run that
// takes the lock replaces a journal of the host.
func (t Timer) requireTime(ctx context.Context, r *ownRenewal, n need) error {
	hours, _ := window.Parse(t.Config.Window) // LoadTimer has validated it
	if n == due && !hours.Contains(time.Now().UTC()) {
		return waiting("waits for the window " + t.Config.Window + " (UTC)")
	}
	return r.requireIdle(ctx)
}

// requireIdle leaves the master alone while an operator works on it, or has a restore to finish.
func (r *ownRenewal) requireIdle(ctx context.Context) error {
	if err := r.requireUnlocked(ctx); err != nil {
		return err
	}
	own, err := gatekeeper.ReadHost(ctx, r.On(r.self.Name), r.self.Role)
	if err != nil {
		return err
	}
	return gatekeeper.Admit(timerVerb, gatekeeper.Find(r.Cluster, gatekeeper.Reading{Hosts: map[string]gatekeeper.Host{r.self.Name: own}})).Refusal
}

func (r *ownRenewal) requireUnlocked(ctx context.Context) error {
	busy, err := r.On(r.self.Name).Holder(ctx)
	if busy != nil {
		return waiting("waits for " + busy.Holder.String())
	}
	return err
}
