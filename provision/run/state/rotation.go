package state

import (
	"context"
	"fmt"

	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
)

// ReadRotation returns a master's record of a CA rotation, or nil if it has none.
func ReadRotation(ctx context.Context, h FileReader) (*pki.Rotation, error) {
	data, err := system.ReadOptional(ctx, h, layout.RotationFile)
	if data == nil {
		return nil, err
	}
	r, err := pki.DecodeRotation(data)
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w\nrun: copy that file from another master", layout.RotationFile, err)
	}
	return r, nil
}
