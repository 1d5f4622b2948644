package exitcode

import (
	"context"
	"errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
)

// The exit codes; scripts rely on them.
const (
	OK          = 0
	Other       = 1
	Changes     = 2
	Invalid     = 3
	Preflight   = 4
	Unreachable = 5
	Step        = 6
	Locked      = 7
	Fenced      = 8
	StalePlan   = 9
	Degraded    = 10
	NoQuorum    = 11
	Split       = 12
	Unknown     = 13
	Drill       = 14
	Damaged     = 15
	Drain       = 16
	Expiry      = 17
	Copies      = 18
	Window      = 19
	Audit       = 20
	Mismatch    = 21
	Usage       = 64
	Interrupted = 130
)

// Help lists the exit codes for the help.
const Help = `Exit codes:
  0    done, or nothing to do
  1    any other error
  2    plan: there are changes; apply: the plan was declined
  3    the inventory or its generated configuration is invalid, or conflicts with the running cluster
  4    preflight failed and nothing was changed, or an external balancer failed its checks before any host joined through it
  5    a host is unreachable, or its host key, login or sudo check failed
  6    a command on a host (kubeadm, ...) failed
  7    another operation holds the cluster lock; nothing was changed
  8    another operation took over the lock; this one stopped
  9    the saved or confirmed plan is out of date; nothing was changed
  10   the cluster has quorum but cannot lose a voter or has other problems (DEGRADED), or a step was refused as unsafe
  11   no quorum
  12   the etcd members disagree about the cluster (SPLIT)
  13   quorum could not be verified (UNKNOWN)
  14   drill: a scenario failed
  15   backup verify, restore: a backup is damaged
  16   upgrade, remove, reboot: a node could not be drained, or its evicted workloads did not return
  17   certs check: a certificate has expired, is due (see --within) or is damaged
  18   backup: a remote copy could not be written, read or pruned; the local backup is intact
  19   reboot: hosts are left for the next maintenance window
  20   audit: a check failed without an explanation, or could not be made
  21   software check: a download is missing, unsigned, or not what ha-install expects
  64   invalid command line
  130  interrupted, or stopped at a safe point`

// OfRun is the exit code of a run that ended with err.
func OfRun(ctx context.Context, err error) int {
	if IsInterrupted(ctx, err) {
		return Interrupted
	}
	return Of(err)
}

// IsInterrupted reports whether canceling ctx caused err.
func IsInterrupted(ctx context.Context, err error) bool {
	return errors.Is(err, context.Canceled) && ctx.Err() != nil
}

// Of maps a non-nil error to its exit code. The first matching case wins.
func Of(err error) int {
	var (
		refused   *quorum.Error
		verdict   *verdictError
		unhealthy *gate.UnhealthyError
	)
	switch {
	case is[*UsageError](err):
		return Usage
	case is[*backup.DamagedError](err):
		return Damaged
	case is[*snapshot.CopiesError](err), errors.Is(err, ErrCopies):
		return Copies
	case is[*session.LockedError](err):
		return Locked
	case is[*host.FencedError](err):
		return Fenced
	case is[*inventory.Errors](err), is[*InvalidError](err), is[*failure.ConflictError](err):
		return Invalid
	case is[*preflight.Failure](err), is[*endpoint.BalancerError](err):
		return Preflight
	case errors.Is(err, ErrAudit):
		return Audit
	case errors.Is(err, ErrMismatch):
		return Mismatch
	case is[*reboot.WindowError](err):
		return Window
	case is[*kube.DrainError](err), is[*cordon.WorkloadsError](err):
		return Drain
	case is[*liveness.AliveError](err):
		return Degraded
	case is[*session.UnreachableError](err), isConnectionError(err):
		return Unreachable
	case errors.As(err, &refused):
		return verdictCode(refused.Verdict.State)
	case errors.As(err, &verdict):
		return verdictCode(verdict.state)
	case errors.As(err, &unhealthy):
		return verdictCode(unhealthy.State)
	case is[*gate.NoLeaderError](err):
		return Degraded
	case is[*kubehost.StepError](err), isHostError(err):
		return Step
	case errors.Is(err, ErrChanges), errors.Is(err, ErrDeclined):
		return Changes
	case is[*session.StalePlanError](err):
		return StalePlan
	case errors.Is(err, ErrDrill):
		return Drill
	case errors.Is(err, ErrDamaged):
		return Damaged
	case errors.Is(err, ErrExpiry):
		return Expiry
	case errors.Is(err, context.Canceled), is[*phase.StoppedError](err):
		return Interrupted
	default:
		return Other
	}
}

// is reports whether err wraps an error of type E.
func is[E error](err error) bool { return errors.As(err, new(E)) }

// isConnectionError reports whether err is an SSH connection, host key, login or sudo error.
func isConnectionError(err error) bool {
	return is[*host.UnreachableError](err) || is[*host.HostKeyError](err) ||
		is[*host.AuthError](err) || is[*host.SudoError](err) || errors.Is(err, host.ErrConnectionLost)
}

// isHostError reports whether err is a failure on a host.
func isHostError(err error) bool {
	return is[*host.RunError](err) || is[*host.RebootError](err) || is[*host.StepLostError](err) ||
		is[*host.NoSpaceError](err) || is[*kubehost.KubeletError](err) || errors.Is(err, failure.ErrCrash)
}

func verdictCode(s quorum.State) int {
	switch s {
	case quorum.NoQuorum:
		return NoQuorum
	case quorum.Split:
		return Split
	case quorum.Unknown:
		return Unknown
	default: // PASS too: a step was refused although all are healthy
		return Degraded
	}
}
