package verb

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/view/tables"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
)

func newCerts() *cobra.Command {
	c := &cobra.Command{Use: "certs", Short: "Check and renew the certificates of all hosts, and replace the CAs and keys"}
	c.AddCommand(newCertsCheck(), newCertsRenew(), newCertsRotate(), newEncryptionKeyRotate(), newServiceAccountKeyRotate(), newCertsTurn())
	cli.Group(c)
	return c
}

func newCertsCheck() *cobra.Command {
	within := dayDuration(defaultWithin)
	c := &cobra.Command{
		Use:   "check INVENTORY",
		Short: "Show every certificate of every host, and whether processes use it; nothing is changed",
		Long: `check reads the certificate files and kubeconfigs of all hosts in parallel, over
SSH. It also makes a TLS handshake with every process that serves a certificate:
etcd (2379, 2380), API servers (6443) and kubelets (10250). It needs neither the
API nor etcd, and works with hosts down and with expired certificates.

check lists each process that started before its certificate file was written.
Restart that process to be sure that it uses the new file. etcd and the API server
are not listed for a certificate that has kept its key, because they reload it.

The exit code is 17 if a certificate has expired or is due (see --within), or if
a certificate or key is missing or damaged. Otherwise it is 5 if a host is unreachable.

` + certsHelp,
		Example: `  ha-install certs check inventory.yaml
  ha-install certs check --within 60d -o json inventory.yaml`,
	}
	c.Flags().Var(&within, "within", "report a certificate as due if it expires within this time: 30d, 12h")
	take := func(ctx context.Context, s *session.Session) status.Certificates {
		return status.CollectCertificates(ctx, s, time.Duration(within))
	}
	return cli.ReadOnlyVerb(c, take, tables.RenderCerts, func(all status.Certificates) error {
		switch {
		case all.State != certs.Good:
			return &exitcode.ReportedError{Err: exitcode.ErrExpiry}
		case all.Err() != nil:
			return &exitcode.ReportedError{Err: all.Err()}
		}
		return nil
	})
}

// certsHelp is the contract of -o json.
const certsHelp = `-o json prints one object with schema 1. The schema number rises only if a field
changes its meaning, not for new fields.
  state    of the worst certificate: ok, due (see --within), damaged, expired
  hosts    ssh is "ok" or the connection error; certificates are ordered by file:
           file, subject, names, issuer, serial (hexadecimal), ca, notBefore,
           notAfter, state, changed (modification time), renewal (kubeadm's name
           for it), process (its reader), served (address, serial, notAfter, error,
           same: it matches the file), restart (why the process needs a restart);
           problems names the files that are missing or damaged`
