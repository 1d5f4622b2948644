package advise

import (
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/templates"
)

// backupCauses come last. Nearly any other fault can stop backups, and none waits for them to be repaired.
func (c *diagnosis) backupCauses() (all []facts.Cause) {
	for _, u := range c.verdict.Unprotected {
		cause := facts.Cause{Kind: "unprotected", Text: u.Text}
		if u.RenewalOn != "" {
			all = append(all, renewalCause(cause, u))
			continue
		}
		if u.NoTimer {
			all = append(all, cause.FixedBy(advice.New("ha-install backup schedule INVENTORY")))
			continue
		}
		cause.RunOn = c.verdict.Backups.Masters[0]
		all = append(all, cause.ShownBy(advice.New("journalctl -n 20 -u %s -u %s", templates.BackupService, templates.LogService),
			"The masters replace what is lost within five minutes. If this lasts, their journals say why. Take a backup by hand until then."))
	}
	return all
}

func renewalCause(cause facts.Cause, u judge.Unprotected) facts.Cause {
	cause.Host = u.RenewalOn
	if u.NoTimer {
		return cause.FixedBy(facts.Apply)
	}
	const note = "The master tries again every few minutes. If its certificates expire soon, renew them by hand until then."
	return cause.ShownBy(advice.New("journalctl -n 20 -u %s", templates.RenewalService), note).OnHost()
}
