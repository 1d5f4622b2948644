package exitcode

import (
	"errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/liveness"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/preflight"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// AdviceFor returns advice for an error that carries none itself, or "".
func AdviceFor(err error) string {
	var (
		quorum      *quorum.Error     // carries its own advice
		bad         *inventory.Errors // carries its own advice
		failure     *preflight.Failure
		key         *host.HostKeyError
		sudo        *host.SudoError
		auth        *host.AuthError
		unreachable *host.UnreachableError
		space       *host.NoSpaceError
		step        *kubehost.StepError
		phased      *phase.Error
		full        *backup.SpaceError // carries its own advice
		alive       *liveness.AliveError
		copies      *snapshot.CopiesError // carries its own advice
		away        *session.UnreachableError
	)
	switch {
	case errors.As(err, &quorum), errors.As(err, &bad), errors.As(err, &key), errors.As(err, &sudo), errors.As(err, &full), errors.As(err, &alive), errors.As(err, &copies):
		return ""
	case errors.As(err, &failure):
		return "fix the errors or list them in spec.preflight.ignoreErrors, then run the same command again; nothing was changed"
	case errors.As(err, &auth):
		return "name a key that the host accepts in spec.ssh.identityFiles, or load it into the SSH agent"
	case errors.Is(err, host.ErrPenalized):
		return host.PenaltyRemedy
	case errors.As(err, &away) && away.Run != "":
		return away.Run
	case errors.As(err, &unreachable):
		return "check that the host is up, and check its address, port, bastion and firewall; `ha-install preflight INVENTORY` tests all hosts and changes nothing"
	case errors.As(err, &space):
		return "free disk space on the host, then run the same command again to resume"
	case errors.As(err, &step):
		return "read the command's output in /var/lib/ha-install/steps on the host; fix the cause, then run the same command again to resume"
	case errors.As(err, &phased), isHostError(err), isConnectionError(err):
		return "fix the cause, then run the same command again to resume"
	}
	return ""
}
