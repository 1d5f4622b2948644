package judge

import (
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/templates"
)

// apiServerRunLimit is the lifetime of the certificate that an API server makes for itself when it
// starts; see maxAge in k8s.io/apiserver's serving_with_loopback.go.
const apiServerRunLimit = 3 * 365 * 24 * time.Hour

// renewals warns of a timer that fails, and of the certificates that no timer renews.
func (c *evaluation) renewals() {
	c.RenewalTrouble = map[string]string{}
	var kubelets []string
	for _, h := range c.st.Hosts {
		if h.Renewal != nil && !c.st.OutOfService(h.Name) {
			if trouble := renewalTrouble(h, c.st.Lifetime, c.st.At); trouble != "" {
				c.RenewalTrouble[h.Name] = trouble
				c.warn("%s: automatic renewal of certificates: %s", h.Name, trouble)
			}
		}
		if e := h.KubeletServing; e != nil && e.NotAfter.Sub(c.st.At) < certificateWarn {
			kubelets = append(kubelets, h.Name+" on "+e.NotAfter.Format(time.DateOnly))
		}
		if h.APIServerAge > apiServerRunLimit-3*certificateWarn {
			c.warn("%s: its API server has run for almost three years, and then its internal certificate expires: run ha-install certs renew --all INVENTORY", h.Name)
		}
	}
	if len(kubelets) > 0 {
		c.warn("the serving certificates of kubelets expire, and do not renew themselves (%s): run %s", strings.Join(kubelets, ", "), facts.Renew)
	}
}

// renewalTrouble says what is wrong with a master's renewal, or returns "".
func renewalTrouble(h facts.Host, lifetime time.Duration, now time.Time) string {
	if trouble := timerTrouble(h, h.Renewal, lifetime, now); trouble != "" {
		return trouble
	}
	for _, e := range h.Certificates {
		if facts.Renewable(e.File) && e.File != certs.KubeletClient && e.NotAfter.Sub(now) < templates.MarginsFor(lifetime).Overdue {
			return fmt.Sprintf("%s is overdue, and expires at %s; the last run said %q", e.File, e.NotAfter.UTC().Format(time.DateTime), h.Renewal.Outcome)
		}
	}
	return ""
}

// timerTrouble says what is wrong with one job of a master's renewal timer, or returns "".
func timerTrouble(h facts.Host, r *facts.Renewal, lifetime time.Duration, now time.Time) string {
	const journal = "journalctl -u " + templates.RenewalService + " there says why"
	silent := overdueTicks*templates.RenewalConfig{Lifetime: lifetime}.Tick() + overdueMargin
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
