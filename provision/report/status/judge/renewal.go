package judge

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/templates"
)

// failingLimit is how long a master's renewal may fail, or not run, before that is a problem.
const failingLimit = 48 * time.Hour

// renewals warns of a timer that fails, and of the certificates that no timer renews.
func (c *evaluation) renewals() {
	c.RenewalTrouble = map[string]string{}
	var kubelets []string
	for _, h := range c.st.Hosts {
		if h.Renewal != nil && !c.st.OutOfService(h.Name) {
			c.renewal(h)
		}
		if e := h.KubeletServing; e != nil && e.NotAfter.Sub(c.st.At) < certificateWarn {
			kubelets = append(kubelets, h.Name+" on "+e.NotAfter.Format(time.DateOnly))
		}
		if h.APIServerAge > certs.LoopbackLifetime-3*certificateWarn {
			c.warn("%s: its API server has run for almost three years, and then its internal certificate expires: run ha-install certs renew --all INVENTORY", h.Name)
		}
	}
	if len(kubelets) > 0 {
		c.warn("the serving certificates of kubelets expire, and do not renew themselves (%s): run %s", strings.Join(kubelets, ", "), facts.Renew)
	}
}

// renewal warns of a master's renewal that has failed. If the failure lasts, or a certificate is overdue, it is a problem.
func (c *evaluation) renewal(h facts.Host) {
	r, now := h.Renewal, c.st.At
	late := overdue(h, c.st.Lifetime, now)
	trouble := cmp.Or(timerTrouble(h, r, c.st.Lifetime, now), late)
	if trouble == "" {
		return
	}
	c.RenewalTrouble[h.Name] = trouble
	text := h.Name + ": automatic renewal of certificates: " + trouble
	lasts := func(since time.Time) bool { return !since.IsZero() && now.Sub(since) > failingLimit }
	// A master that has just booted, or has just got its timer, renews within minutes.
	hadTime := h.Uptime.Duration() > silence(c.st.Lifetime) && (r.Timer != "active" || !r.At.IsZero())
	if hadTime && (late != "" || lasts(r.FailingSince) || lasts(r.At)) {
		c.unprotected(Unprotected{Text: text, NoTimer: r.Timer != "active", RenewalOn: h.Name})
	} else {
		c.warn("%s", text)
	}
}

// overdue names a certificate that the timer should have renewed, or returns "".
func overdue(h facts.Host, lifetime time.Duration, now time.Time) string {
	for _, e := range h.Certificates {
		if facts.Renewable(e.File) && e.File != certs.KubeletClient && e.NotAfter.Sub(now) < templates.MarginsFor(lifetime).Overdue {
			return fmt.Sprintf("%s is overdue, and expires at %s; the last run said %q", e.File, e.NotAfter.UTC().Format(time.DateTime), h.Renewal.Outcome)
		}
	}
	return ""
}

// silence is how long the timer may go without a run.
func silence(lifetime time.Duration) time.Duration {
	return overdueTicks*templates.RenewalConfig{Lifetime: lifetime}.Tick() + overdueMargin
}

// timerTrouble says what is wrong with one job of a master's renewal timer, or returns "".
func timerTrouble(h facts.Host, r *facts.Renewal, lifetime time.Duration, now time.Time) string {
	const journal = "journalctl -u " + templates.RenewalService + " there says why"
	silent := silence(lifetime)
	switch {
	case r.Timer != "active":
		return "its timer is " + r.Timer + ": run ha-install apply INVENTORY"
	case r.Err != "":
		return strings.Join(strings.Fields(strings.ReplaceAll(r.Err, "\n", "; ")), " ")
	case r.Result != "" && r.Result != "success":
		return "its service ended with " + r.Result + ": " + journal
	case !r.At.IsZero() && now.Sub(r.At) > silent && h.Uptime.Duration() > silent:
		return "its timer has not run since " + r.At.UTC().Format(time.DateTime) + ": " + journal
	}
	return ""
}
