package exitcode

import (
	"errors"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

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

// ErrDeclined means that the operator did not answer yes.
var ErrDeclined = errors.New("not confirmed; nothing was changed")

// ErrDamaged means that verification found damage.
var ErrDamaged = errors.New("a backup is damaged")

// ErrCopies marks a failure at a copy location. Its text starts the message.
var ErrCopies = errors.New("a copy location")

// ErrAudit means that audit has findings.
var ErrAudit = errors.New("the audit has findings")

// ErrMismatch means that software check found a mismatch.
var ErrMismatch = errors.New("a download is not as expected")

// ErrDrill means that a drill scenario failed.
var ErrDrill = errors.New("a scenario of the drill did not pass")

// ErrExpiry means that certs check found an expired, expiring or damaged certificate.
var ErrExpiry = errors.New("a certificate has expired, is about to, or is damaged")

// StatusError turns a printed verdict into an error that sets the exit code; nil for PASS.
func StatusError(s quorum.State) error {
	if s == quorum.Pass {
		return nil
	}
	return &ReportedError{Err: &verdictError{state: s}}
}
