package exitcode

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
	OK          = 0
	Other       = 1
	Changes     = 2
	Invalid     = 3
	Preflight   = 4
	Unreachable = 5
	Step        = 6
	Locked      = 7
	Fenced      = 8
	Moved       = 9
	Degraded    = 10
	NoQuorum    = 11
	Split       = 12
	Unknown     = 13
	Drill       = 14
	Damaged     = 15
	Drain       = 16
	Expiry      = 17
	Copies      = 18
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
  16   upgrade, remove: a node could not be drained
  17   certs check: a certificate has expired or is due (see --within)
  18   backup: a remote copy could not be written, read or pruned; the local backup is intact
  64   invalid command line
  130  interrupted, or stopped at a safe point`

// ErrChanges means that a plan has changes.
var ErrChanges = errors.New("there is something to do")

// UsageError is an invalid command line.
type UsageError struct{ Err error }

func (e *UsageError) Error() string { return e.Err.Error() }

func (e *UsageError) Unwrap() error { return e.Err }

// InvalidError is an inventory that is missing, invalid, or rejected by kubeadm.
type InvalidError struct{ Err error }

func (e *InvalidError) Error() string { return e.Err.Error() }

func (e *InvalidError) Unwrap() error { return e.Err }

// ReportedError wraps an error that the verb has already printed. It only sets the exit code.
type ReportedError struct{ Err error }

func (e *ReportedError) Error() string { return e.Err.Error() }

func (e *ReportedError) Unwrap() error { return e.Err }

// verdictError carries a verdict to the exit code.
type verdictError struct{ state quorum.State }

func (e *verdictError) Error() string { return "verdict: " + string(e.state) }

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
		usage       *UsageError
		bad         *inventory.Errors
		invalid     *InvalidError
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
		return Usage
	case errors.As(err, &damaged):
		return Damaged
	case errors.As(err, &copies), errors.Is(err, ErrCopies):
		return Copies
	case errors.As(err, &locked):
		return Locked
	case errors.As(err, &fenced):
		return Fenced
	case errors.As(err, &bad), errors.As(err, &invalid), errors.As(err, &conflict):
		return Invalid
	case errors.As(err, &failed), errors.As(err, &balancer):
		return Preflight
	case errors.As(err, &drain):
		return Drain
	case errors.As(err, &alive):
		return Degraded
	case errors.As(err, &unreachable), isConnectionError(err):
		return Unreachable
	case errors.As(err, &quorum):
		return verdictCode(quorum.Verdict.State)
	case errors.As(err, &verdict):
		return verdictCode(verdict.state)
	case errors.As(err, &notWhole):
		return verdictCode(notWhole.State)
	case errors.As(err, &unled):
		return Degraded
	case errors.As(err, &step), isHostError(err):
		return Step
	case errors.Is(err, ErrChanges), errors.Is(err, ErrDeclined):
		return Changes
	case errors.As(err, &moved):
		return Moved
	case errors.Is(err, ErrDrill):
		return Drill
	case errors.Is(err, ErrDamaged):
		return Damaged
	case errors.Is(err, ErrExpiry):
		return Expiry
	case errors.Is(err, context.Canceled), errors.As(err, &stopped):
		return Interrupted
	default:
		return Other
	}
}

// isConnectionError reports whether err is an SSH connection, host key, login or sudo error.
func isConnectionError(err error) bool {
	var (
		unreachable *host.UnreachableError
		key         *host.HostKeyError
		auth        *host.AuthError
		sudo        *host.SudoError
	)
	return errors.As(err, &unreachable) || errors.As(err, &key) || errors.As(err, &auth) || errors.As(err, &sudo) || errors.Is(err, host.ErrConnectionLost)
}

// isHostError reports whether err is a failure on a host.
func isHostError(err error) bool {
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
		return NoQuorum
	case quorum.Split:
		return Split
	case quorum.Unknown:
		return Unknown
	default: // PASS too: a step was refused although all are healthy
		return Degraded
	}
}

// ErrDeclined means that the operator did not answer yes.
var ErrDeclined = errors.New("not confirmed; nothing was changed")

// ErrDamaged means that verification found damage.
var ErrDamaged = errors.New("a backup is damaged")

// ErrCopies marks a failure at a copy location. Its text starts the message.
var ErrCopies = errors.New("a copy location")

// ErrDrill means that a drill scenario failed.
var ErrDrill = errors.New("a scenario of the drill did not pass")

// ErrExpiry means that certs check found an expired or expiring certificate.
var ErrExpiry = errors.New("a certificate has expired, or is about to")

// StatusError turns a printed verdict into an error that sets the exit code; nil for PASS.
func StatusError(s quorum.State) error {
	if s == quorum.Pass {
		return nil
	}
	return &ReportedError{Err: &verdictError{state: s}}
}
