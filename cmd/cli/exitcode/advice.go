package exitcode

import (
	"errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
)

// AdviceFor returns advice for an error that carries none itself, or "".
func AdviceFor(err error) string {
	var away *session.UnreachableError
	switch {
	case is[*quorum.Error](err), is[*inventory.Errors](err), is[*host.HostKeyError](err),
		is[*host.SudoError](err), is[*backup.SpaceError](err), is[*liveness.AliveError](err),
		is[*snapshot.CopiesError](err), is[*reboot.WindowError](err), is[*cordon.WorkloadsError](err): // these carry their own advice
		return ""
	case is[*preflight.Failure](err):
		return "fix the errors or list them in spec.preflight.ignoreErrors, then run the same command again; nothing was changed"
	case is[*host.AuthError](err):
		return "name a key that the host accepts in spec.ssh.identityFiles, or load it into the SSH agent"
	case errors.Is(err, host.ErrPenalized):
		return host.PenaltyRemedy
	case errors.As(err, &away) && away.Run != "":
		return away.Run
	case is[*host.UnreachableError](err):
		return "check that the host is up, and check its address, port, bastion and firewall; `ha-install preflight INVENTORY` tests all hosts and changes nothing"
	case is[*host.NoSpaceError](err):
		return "free disk space on the host, then run the same command again to resume"
	case is[*kubehost.StepError](err):
		return "read the command's output in /var/lib/ha-install/steps on the host; fix the cause, then run the same command again to resume"
	case is[*phase.Error](err), isHostError(err), isConnectionError(err):
		return "fix the cause, then run the same command again to resume"
	}
	return ""
}
