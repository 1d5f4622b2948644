package failure

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/go-multierror"
)

// ConflictError reports that the inventory conflicts with the cluster on the hosts.
type ConflictError struct{ What, Why, Run string }

func (e *ConflictError) Error() string {
	return e.What + "\nwhy: " + e.Why + "\nrun: " + e.Run
}

// OnHost prefixes err with the host's name, unless it already starts with it.
func OnHost(name string, err error) error {
	if err == nil || strings.HasPrefix(err.Error(), name+": ") {
		return err
	}
	return fmt.Errorf("%s: %w", name, err)
}

// Flatten flattens nested multierrors and drops nil errors.
func Flatten(errs ...error) []error {
	var out []error
	for _, err := range errs {
		if all, ok := errors.AsType[*multierror.Error](err); ok {
			out = append(out, Flatten(all.Errors...)...)
		} else if err != nil {
			out = append(out, err)
		}
	}
	return out
}

// OrNil returns e as an error that is nil if e is.
func (e *ConflictError) OrNil() error {
	if e == nil {
		return nil
	}
	return e
}
