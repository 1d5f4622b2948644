package session

import (
	"errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// UnreachableError names every host that could not be connected to.
type UnreachableError struct {
	Err error
	Run string // what to run; "" for the default advice
}

func (e *UnreachableError) Error() string { return e.Err.Error() }

func (e *UnreachableError) Unwrap() error { return e.Err }

// RequireAll returns an *UnreachableError unless every host is connected.
func (s *Session) RequireAll() error { return s.require(s.Cluster.Spec.Hosts) }

// RequireMasters returns an *UnreachableError unless every master is connected.
func (s *Session) RequireMasters() error { return s.require(s.Cluster.ControlPlanes()) }

func (s *Session) require(hosts []inventory.Host) error {
	var all []error
	for _, ih := range s.Remaining(hosts) {
		all = append(all, s.down[ih.Name])
	}
	if err := phase.Join(MergeBastionErrors(all)...); err != nil {
		return &UnreachableError{Err: err}
	}
	return nil
}

// MergeBastionErrors merges the errors of all hosts behind a failed bastion into one.
func MergeBastionErrors(all []error) []error {
	var out []error
	said := map[string]*host.BastionError{}
	for _, err := range all {
		bastion, ok := errors.AsType[*host.BastionError](err)
		if !ok {
			out = append(out, err)
			continue
		}
		text := bastion.Err.Error()
		if first := said[text]; first != nil {
			first.Host += ", " + bastion.Host
			continue
		}
		said[text] = &host.BastionError{Host: bastion.Host, Err: bastion.Err}
		out = append(out, said[text])
	}
	return out
}
