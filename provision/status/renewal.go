package status

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/hostio"
	"github.com/ha-install/ha-install/provision/pki"
	"github.com/ha-install/ha-install/templates"
)

// Renewal is the state of a master's timer that renews its certificates.
type Renewal struct {
	Timer   string    `json:"timer"`         // systemd's ActiveState, or "missing"
	At      time.Time `json:"time,omitzero"` // of its last run
	Outcome string    `json:"outcome,omitempty"`
	// Trouble says why the master cannot be relied on to renew; empty if it can.
	Trouble string `json:"trouble,omitempty"`

	result, err string // of the service, and of the last attempt
}

const timerMissing = "missing"

// renewal reads what shows whether a node's certificates will be renewed in time.
func (c *hostChecks) renewal(ctx context.Context, h host.Reader) {
	if !c.session.Cluster.Spec.Certificates.AutoRenew || c.ih.Role == inventory.RoleLoadBalancer {
		return
	}
	c.check("its kubelet's serving certificate", func() error {
		content, err := hostio.ReadOptional(ctx, h, certs.KubeletServer) // the kubelet may be configured with another
		if rows, _ := pki.Expiry(map[string][]byte{certs.KubeletServer: content}); len(rows) > 0 {
			c.st.KubeletServing = &Expiry{rows[0].File, rows[0].Subject, rows[0].NotAfter}
		}
		return err
	})
	if c.ih.Role != inventory.RoleControlPlane {
		return
	}
	c.check("its renewal timer", func() error {
		s, err := readTimerStatus(ctx, h, templates.RenewalConfigPath, templates.RenewalStatePath, templates.RenewalTimer, templates.RenewalService)
		if s != nil {
			c.st.Renewal = &Renewal{Timer: s.Timer, At: s.At, Outcome: s.Outcome, result: s.Result, err: s.Err}
		} else if err == nil {
			c.st.Renewal = &Renewal{Timer: timerMissing}
		}
		return err
	})
}

// apiServerRunLimit is the lifetime of the certificate that an API server makes for itself when it
// starts; see maxAge in k8s.io/apiserver's serving_with_loopback.go.
const apiServerRunLimit = 3 * 365 * 24 * time.Hour

// renewals warns of a timer that fails, and of the certificates that no timer renews.
func (c *evaluation) renewals() {
	var kubelets []string
	for _, h := range c.st.Hosts {
		if r := h.Renewal; r != nil && !c.outOfService(h.Name) {
			if r.Trouble = renewalTrouble(h, c.st.lifetime, c.st.At); r.Trouble != "" {
				c.warn("%s: automatic renewal of certificates: %s", h.Name, r.Trouble)
			}
		}
		if e := h.KubeletServing; e != nil && e.NotAfter.Sub(c.st.At) < certificateWarn {
			kubelets = append(kubelets, h.Name+" on "+e.NotAfter.Format(time.DateOnly))
		}
		if h.apiServerAge > apiServerRunLimit-3*certificateWarn {
			c.warn("%s: its API server has run for almost three years, and then its internal certificate expires: run ha-install certs renew --all INVENTORY", h.Name)
		}
	}
	if len(kubelets) > 0 {
		c.warn("the serving certificates of kubelets expire, and do not renew themselves (%s): run %s", strings.Join(kubelets, ", "), renewCommand)
	}
}

// renewalTrouble says what is wrong with a master's renewal, or returns "".
func renewalTrouble(h HostStatus, lifetime time.Duration, now time.Time) string {
	const journal = "journalctl -u " + templates.RenewalService + " there says why"
	r, silent := h.Renewal, overdueTicks*templates.RenewalConfig{Lifetime: lifetime}.Tick()+overdueMargin
	late := slices.IndexFunc(h.Certificates, func(e Expiry) bool {
		return renewable(e.File) && e.File != certs.KubeletClient && e.NotAfter.Sub(now) < templates.MarginsFor(lifetime).Overdue
	})
	switch {
	case r.Timer != "active":
		return "its timer is " + r.Timer + ": run ha-install apply INVENTORY"
	case r.err != "":
		return strings.Join(strings.Fields(strings.ReplaceAll(r.err, "\n", "; ")), " ")
	case r.result != "" && r.result != "success":
		return "its service ended with " + r.result + ": " + journal
	case !r.At.IsZero() && now.Sub(r.At) > silent && h.Uptime.Duration() > silent:
		return "its timer has not run since " + r.At.UTC().Format(time.DateTime) + ": " + journal
	case late >= 0:
		e := h.Certificates[late]
		return fmt.Sprintf("%s is overdue, and expires at %s; the last run said %q", e.File, e.NotAfter.UTC().Format(time.DateTime), r.Outcome)
	}
	return ""
}
