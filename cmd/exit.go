package cmd

import (
	"context"
	"errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/endpoint"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/liveness"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/preflight"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// The exit codes; scripts rely on them.
const (
	exitOK          = 0
	exitOther       = 1
	exitChanges     = 2
	exitInvalid     = 3
	exitPreflight   = 4
	exitUnreachable = 5
	exitStep        = 6
	exitLocked      = 7
	exitFenced      = 8
	exitMoved       = 9
	exitDegraded    = 10
	exitNoQuorum    = 11
	exitSplit       = 12
	exitUnknown     = 13
	exitDrill       = 14
	exitDamaged     = 15
	exitDrain       = 16
	exitExpiry      = 17
	exitCopies      = 18
	exitUsage       = 64
	exitInterrupted = 130
)

// exitCodeHelp lists the exit codes for the help.
const exitCodeHelp = `Exit codes:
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
  16   upgrade, remove: a node could not be drained
  17   certs check: a certificate has expired or is due (see --within)
  18   backup: a remote copy could not be written, read or pruned; the local backup is intact
  64   invalid command line
  130  interrupted, or stopped at a safe point`

// interruptHelp explains signals in the help of each verb that changes hosts.
const interruptHelp = `The first interrupt (Ctrl-C, SIGTERM) finishes the current change, stops at the
next safe point and reports how far the run got. The second stops waiting; commands
already running on hosts continue. The third exits immediately. Run the same
command again to resume.`

// errChanges means that a plan has changes.
var errChanges = errors.New("there is something to do")

// usageError is an invalid command line.
type usageError struct{ Err error }

func (e *usageError) Error() string { return e.Err.Error() }

func (e *usageError) Unwrap() error { return e.Err }

// invalidError is an inventory that is missing, invalid, or rejected by kubeadm.
type invalidError struct{ Err error }

func (e *invalidError) Error() string { return e.Err.Error() }

func (e *invalidError) Unwrap() error { return e.Err }

// saidError wraps an error that the verb has already printed. It only sets the exit code.
type saidError struct{ Err error }

func (e *saidError) Error() string { return e.Err.Error() }

func (e *saidError) Unwrap() error { return e.Err }

// verdictError carries a verdict to the exit code.
type verdictError struct{ state quorum.State }

func (e *verdictError) Error() string { return "verdict: " + string(e.state) }

// codeOf is the exit code of a run that ended with err.
func codeOf(ctx context.Context, err error) int {
	if interrupted(ctx, err) {
		return exitInterrupted
	}
	return exitCode(err)
}

// interrupted reports whether canceling ctx caused err.
func interrupted(ctx context.Context, err error) bool {
	return errors.Is(err, context.Canceled) && ctx.Err() != nil
}

// exitCode maps a non-nil error to its exit code. The first matching case wins.
func exitCode(err error) int {
	var (
		usage       *usageError
		bad         *inventory.Errors
		invalid     *invalidError
		failed      *preflight.Failure
		unreachable *session.UnreachableError
		step        *kubehost.StepError
		quorum      *quorum.Error
		conflict    *failure.ConflictError
		verdict     *verdictError
		locked      *session.LockedError
		fenced      *host.FencedError
		unled       *gate.NoLeaderError
		moved       *session.StalePlanError
		stopped     *phase.StoppedError
		notWhole    *gate.UnhealthyError
		balancer    *endpoint.BalancerError
		drain       *kube.DrainError
		alive       *liveness.AliveError
		damaged     *backup.DamagedError
		copies      *snapshot.CopiesError
	)
	switch {
	case errors.As(err, &usage):
		return exitUsage
	case errors.As(err, &damaged):
		return exitDamaged
	case errors.As(err, &copies), errors.Is(err, errCopies):
		return exitCopies
	case errors.As(err, &locked):
		return exitLocked
	case errors.As(err, &fenced):
		return exitFenced
	case errors.As(err, &bad), errors.As(err, &invalid), errors.As(err, &conflict):
		return exitInvalid
	case errors.As(err, &failed), errors.As(err, &balancer):
		return exitPreflight
	case errors.As(err, &drain):
		return exitDrain
	case errors.As(err, &alive):
		return exitDegraded
	case errors.As(err, &unreachable), connection(err):
		return exitUnreachable
	case errors.As(err, &quorum):
		return verdictCode(quorum.Verdict.State)
	case errors.As(err, &verdict):
		return verdictCode(verdict.state)
	case errors.As(err, &notWhole):
		return verdictCode(notWhole.State)
	case errors.As(err, &unled):
		return exitDegraded
	case errors.As(err, &step), onHost(err):
		return exitStep
	case errors.Is(err, errChanges), errors.Is(err, errDeclined):
		return exitChanges
	case errors.As(err, &moved):
		return exitMoved
	case errors.Is(err, errDrill):
		return exitDrill
	case errors.Is(err, errDamaged):
		return exitDamaged
	case errors.Is(err, errExpiry):
		return exitExpiry
	case errors.Is(err, context.Canceled), errors.As(err, &stopped):
		return exitInterrupted
	default:
		return exitOther
	}
}

// connection reports whether err is an SSH connection, host key, login or sudo error.
func connection(err error) bool {
	var (
		unreachable *host.UnreachableError
		key         *host.HostKeyError
		auth        *host.AuthError
		sudo        *host.SudoError
	)
	return errors.As(err, &unreachable) || errors.As(err, &key) || errors.As(err, &auth) || errors.As(err, &sudo) || errors.Is(err, host.ErrConnectionLost)
}

// onHost reports whether err is a failure on a host.
func onHost(err error) bool {
	var (
		run    *host.RunError
		reboot *host.RebootError
		lost   *host.StepLostError
		space  *host.NoSpaceError
		dead   *kubehost.KubeletError
	)
	return errors.As(err, &run) || errors.As(err, &reboot) || errors.As(err, &lost) || errors.As(err, &space) || errors.As(err, &dead)
}

func verdictCode(s quorum.State) int {
	switch s {
	case quorum.NoQuorum:
		return exitNoQuorum
	case quorum.Split:
		return exitSplit
	case quorum.Unknown:
		return exitUnknown
	default: // PASS too: a step was refused although all are healthy
		return exitDegraded
	}
}
