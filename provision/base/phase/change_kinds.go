package phase

import (
	"context"
	"slices"
)

// The kinds of change in a plan.
const (
	ChangeFile        = "file"
	ChangePackage     = "package"
	ChangeBinary      = "binary"
	ChangeImage       = "image"
	ChangeSecret      = "secret"
	ChangeCertificate = "certificate"
	ChangeMembership  = "membership"
	ChangeStart       = "start"
	ChangeRestart     = "restart"
	ChangeReload      = "reload"
	ChangeRun         = "run"
	ChangeObject      = "object"
	ChangeClean       = "clean"
)

// Reasons why a plan hides a file's content.
const (
	WithheldSecret    = "secret"
	WithheldGenerated = "drawn by the run itself"
)

// Explains returns a Phase.Explain that always reports the changes.
func Explains(changes ...Change) func(context.Context) ([]Change, error) {
	return func(context.Context) ([]Change, error) { return slices.Clone(changes), nil }
}
