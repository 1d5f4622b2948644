package state

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/pki"
)

// ReadRotation returns a master's record of a CA rotation, or nil if it has none.
func ReadRotation(ctx context.Context, h FileReader) (*pki.Rotation, error) {
	data, err := h.ReadFile(ctx, layout.RotationFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r, err := pki.DecodeRotation(data)
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w\nrun: copy that file from another master", layout.RotationFile, err)
	}
	return r, nil
}
