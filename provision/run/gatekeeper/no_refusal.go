package gatekeeper

import (
	"errors"

	"github.com/ha-install/ha-install/provision/base/failure"
)

// NoRefusal is for the error of a repair that has finished with gaps. A step's refusal keeps its words,
// but not its exit code, which promises that nothing has changed.
func NoRefusal(err error) error {
	if errors.As(err, new(*failure.ConflictError)) {
		return errors.New(err.Error())
	}
	return err
}
