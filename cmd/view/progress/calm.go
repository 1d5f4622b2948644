package progress

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

const (
	// noticeableWait is how long a calm run waits for one thing before a line says so.
	noticeableWait = 5 * time.Second
	// unusualWait is how long it waits before it also shows what the check has seen. Until
	// then, errors such as "connection refused" only mean that something is still starting.
	unusualWait = 20 * time.Second
)

// calm is what a run without --verbose knows, so that it can leave out the expected.
type calm struct {
	installs bool // the verb is apply, which only adds masters
	masters  int  // in the inventory
	waits    map[phase.Target]wait
}

// wait is what a phase is waiting for.
type wait struct {
	what  string
	since time.Time
}

func newCalm(h RunHead) *calm {
	c := &calm{installs: h.Command == "apply", waits: map[phase.Target]wait{}}
	for _, host := range h.Hosts {
		if host.Role == inventory.RoleControlPlane {
			c.masters++
		}
	}
	return c
}

// reword drops the raw error from a wait that is not unusual yet, and gives the event the
// duration of that wait instead of the phase's. A nil calm leaves all events alone.
func (c *calm) reword(e phase.Event) phase.Event {
	if c == nil {
		return e
	}
	target := phase.Target{Phase: e.Phase, Host: e.Host}
	switch e.Kind {
	case phase.Started:
		delete(c.waits, target)
	case phase.Waiting:
		what, _, _ := strings.Cut(e.Message, ": ")
		if c.waits[target].what != what {
			c.waits[target] = wait{what, e.Time}
		}
		e.Elapsed = units.Seconds(e.Time.Sub(c.waits[target].since))
		if e.Elapsed.Duration() < unusualWait && what != "quorum" { // a gate's reasons are no raw errors
			e.Message = what
		}
	}
	return e
}

// proof sums up a notice with a quorum table in one line. It returns "" for another notice, and
// for a table that shows something wrong.
func (c *calm) proof(e phase.Event) string {
	v, isProof := e.Data["quorum"].(quorum.Verdict)
	d, _ := e.Data["decision"].(*quorum.Decision)
	if !isProof || !uneventful(v) || d != nil && (!d.Allowed || d.Forced) {
		return ""
	}
	text, state := v.Numbers.String(), string(v.State)
	growing := v.State == quorum.Degraded && v.Voters < c.masters && (c.installs || e.Phase == "init" || e.Phase == "join")
	if growing {
		state = fmt.Sprintf("growing: %d of %d", v.Voters, c.masters)
	}
	text += "   " + state
	if d != nil {
		text += fmt.Sprintf("; allowed: %s, then can lose %d", d.Op, max(d.After.CanLose, 0))
	}
	if len(v.Warnings) > 0 && !growing { // a member that has just started is slow
		text += fmt.Sprintf("; warnings: %d (see status)", len(v.Warnings))
	}
	return text
}

// uneventful reports whether the numbers say all that a table would.
func uneventful(v quorum.Verdict) bool {
	for _, m := range v.Members {
		if m.Ghost {
			return false
		}
	}
	return v.State.HasQuorum() && v.Healthy == v.Voters && len(v.Alarms) == 0
}

// refusedTable returns the quorum table behind a refusal; "" if err is none.
func refusedTable(err error) string {
	refusal, refused := errors.AsType[*quorum.Error](err)
	if !refused || len(refusal.Verdict.Members) == 0 {
		return ""
	}
	v := refusal.Verdict
	v.Title = refusal.What
	var table strings.Builder
	_ = quorum.Render(&table, v, refusal.Decision) // a Builder does not fail
	return table.String()
}
