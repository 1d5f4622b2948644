package inputs

import (
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/run/session"
)

// CopyWarnings lists the files of spec.backup.copies that this machine cannot use. It stands apart
// from CheckFiles, so that a missing key of a bucket keeps nobody from repairing a cluster.
func CopyWarnings(s *session.Session) []inventory.Issue {
	const hint = "a relative path starts at the inventory's directory"
	f := &fileCheck{session: s}
	for i, c := range s.Cluster.Spec.Backup.Copies {
		at := fmt.Sprintf("spec.backup.copies[%d]", i)
		f.ssh(at+".ssh", c.SSH)
		if c.CredentialsFile != "" {
			if err := copies.CheckCredentialsFile(s.Path(c.CredentialsFile)); err != nil {
				f.add(at+".credentialsFile", err, "want the format of ~/.aws/credentials; "+hint)
			} else if b := s.Cluster.Spec.Backup; b.Schedule != "" && !b.ByDefault() && copies.HasSessionToken(s.Path(c.CredentialsFile)) {
				f.wrong = append(f.wrong, s.Cluster.Issue(at+".credentialsFile", "the keys have a session token, so they expire, and a schedule refuses them",
					"give the masters lasting keys"))
			}
		}
		if c.CAFile != "" {
			if _, err := usertext.ReadFile(s.Path(c.CAFile), usertext.PEM); err != nil {
				f.add(at+".caFile", err, hint)
			}
		}
	}
	return append(f.absent, f.wrong...)
}

func sampleRecipients(c *inventory.Cluster) (warnings []inventory.Issue) {
	for i, r := range c.Spec.Backup.Recipients {
		if r == backup.ExampleRecipient {
			issue := c.Issue(fmt.Sprintf("spec.backup.recipients[%d]", i), "this is the example's key, so nothing is encrypted for it",
				"remove it, or write your own public key; the cluster's identity opens its backups either way")
			issue.Warning = true
			warnings = append(warnings, issue)
		}
	}
	return warnings
}
