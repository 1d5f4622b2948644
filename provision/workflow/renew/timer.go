package renew

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/window"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshhost"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// Timer is one run of the renewal timer on a master. It changes no other host. If the inventory has a window
// for that, it also defragments the master's etcd member.
//
// etcd and the API server read their certificates from disk again while they run, so neither
// restarts, and quorum is never at stake. Only the controller manager and the scheduler do.
// The masters take turns by a lease in etcd. The host's lock keeps out operators, who lock every host.
type Timer struct {
	Config    templates.RenewalConfig
	Operation session.Operation
	State     string // path of the file that records the outcome
	Dial      session.Dial
	// TakeTurn returns a context that ends with the turn, and the function that gives the turn back.
	TakeTurn func(context.Context, *session.Session) (context.Context, func(), error)
	// TakeLongTurn is TakeTurn for a defragmentation.
	TakeLongTurn func(context.Context, *session.Session) (context.Context, func(), error)
}

// LoadTimer reads the configuration of the timer on this master.
func LoadTimer(file string, op session.Operation) (Timer, error) {
	t := Timer{
		Operation: op, State: templates.RenewalStatePath, Dial: dialLocal,
		TakeTurn: turnBy((*schedule.Records).TakeRenewal), TakeLongTurn: turnBy((*schedule.Records).TakeDefragmentation),
	}
	data, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(data, &t.Config)
	}
	if err == nil {
		_, err = window.Parse(t.Config.Window)
	}
	if err == nil {
		_, err = window.Parse(t.Config.DefragmentWindow)
	}
	if _, bad := netip.ParseAddr(t.Config.Address); err == nil && (bad != nil || t.Config.Host == "" || t.Config.Lifetime <= 0) {
		err = errors.New("it lacks the host, its address or the lifetime")
	}
	if err != nil {
		return t, fmt.Errorf("%s: %w\nrun: ha-install apply INVENTORY, which writes it", file, err)
	}
	return t, nil
}

func dialLocal(_ context.Context, _ *inventory.Cluster, ih inventory.Host, _ string) (host.Host, error) {
	return sshhost.Local(ih.Name), nil
}

// openRecords reads from the master's own member, with quorum.
func openRecords(ctx context.Context, s *session.Session) (*schedule.Records, schedule.View, error) {
	cfg, err := s.EtcdTLS(ctx, s.Cluster.Spec.Hosts[0])
	if err != nil {
		return nil, schedule.View{}, err
	}
	records, err := schedule.Open(ctx, "https://"+layout.LocalEtcd(s.Cluster.Spec.Hosts[0].Family()), cfg)
	if err != nil {
		return nil, schedule.View{}, err
	}
	view, err := records.ReadView(ctx)
	if err != nil {
		records.Close()
	}
	return records, view, err
}

type turnTaker func(*schedule.Records, context.Context, schedule.View) (*schedule.Turn, context.Context, error)

func turnBy(take turnTaker) func(context.Context, *session.Session) (context.Context, func(), error) {
	return func(ctx context.Context, s *session.Session) (context.Context, func(), error) {
		records, view, err := openRecords(ctx, s)
		if err != nil {
			return nil, nil, err
		}
		turn, working, err := take(records, ctx, view)
		if err != nil {
			records.Close()
			return nil, nil, err
		}
		return working, func() { turn.End(ctx); records.Close() }, nil
	}
}

// connect returns a session whose only host is this master.
func (t Timer) connect(ctx context.Context) *ownRenewal {
	c, ih := &inventory.Cluster{}, inventory.Host{Name: t.Config.Host, Address: t.Config.Address, InternalAddress: t.Config.Address, Role: inventory.RoleControlPlane}
	c.Metadata.Name, c.Spec.Hosts = t.Config.Cluster, []inventory.Host{ih}
	s := session.Connect(ctx, c, "", t.Dial)
	s.Operation = t.Operation
	return &ownRenewal{Session: s, self: ih, lifetime: t.Config.Lifetime}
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
	records, _, err := openRecords(ctx, r.Session)
	if err == nil {
		records.Close()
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
	outcome = now.Outcome
	if t.Config.DefragmentWindow != "" {
		now.Defragmentation = last.Defragmentation
		said, failed := t.defragment(ctx, run, &now)
		outcome = strings.Trim(outcome+"; "+said, "; ")
		err = errors.Join(err, failed)
	}
	return outcome, errors.Join(err, now.Write(t.State))
}

func (t Timer) renew(ctx context.Context, run *phase.Runner, last schedule.State) (now schedule.State, err error) {
	r := t.connect(ctx)
	defer r.Close()
	now.Outcome, err = t.renewIfDue(ctx, r, run)
	if w, waits := errors.AsType[waiting](err); waits { // a failure stays on record until the next attempt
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

func (t Timer) renewIfDue(ctx context.Context, r *ownRenewal, run *phase.Runner) (string, error) {
	p, err := r.plan(ctx)
	if err != nil {
		return "", err
	}
	hours, _ := window.Parse(t.Config.Window) // LoadTimer has validated it
	switch {
	case p.need < due:
		return "nothing is due", nil
	case p.need == due && !hours.Contains(time.Now().UTC()):
		return "", waiting("waits for the window " + t.Config.Window + " (UTC)")
	}
	// All that can refuse comes before the lock. Each run that takes it replaces a journal of the host.
	if err := r.requireIdle(ctx); err != nil {
		return "", err
	}
	working, end, err := t.TakeTurn(ctx, r.Session)
	switch {
	case err == nil:
		defer end()
	case p.need == urgent: // expired certificates may be why etcd does not answer
		working = ctx
	case errors.Is(err, schedule.ErrTaken):
		return "", waiting("waits for its turn")
	default:
		return "", err
	}
	if err := r.mayBegin(working, p); err != nil {
		return "", err
	}
	err = r.workflow(&p).Run(working, r.Session, nil, run)
	if locked, is := errors.AsType[*session.LockedError](err); is {
		return "", waiting("waits for " + locked.Holder.String())
	}
	if err != nil {
		return "", err
	}
	return p.String(), nil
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
