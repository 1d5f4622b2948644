package advise

import (
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/templates"
)

// backupCauses come last. Nearly any other fault can stop backups, and none waits for them to be repaired.
func (c *diagnosis) backupCauses() (all []facts.Cause) {
	for _, u := range c.verdict.Unprotected {
		cause := facts.Cause{Kind: "unprotected", Text: u.Text}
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
